# One compiler, checked early and with a message that says what to do. g++ 12 double-frees aggregate temporaries in
# co_await expressions and overflows the stack on symmetric transfer; src/reactor/compiler_probe_test.cc shows both.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang" OR CMAKE_CXX_COMPILER_VERSION VERSION_LESS 19)
  message(FATAL_ERROR
    "Cairn needs clang 19 or newer, and this is ${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}. "
    "g++ miscompiles coroutines. Run scripts/setup.sh, remove the build directory, and configure with a preset: "
    "cmake --preset release")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

# Precompiled headers need the sloppiness (and -fno-pch-timestamp); the rest keeps paths out of the hashes.
find_program(CCACHE ccache)
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime
    CCACHE_NOHASHDIR=1 CCACHE_BASEDIR=${PROJECT_SOURCE_DIR}
    # The compiler's heap in huge pages.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864 ${CCACHE})
  set(CMAKE_C_COMPILER_LAUNCHER ${CMAKE_CXX_COMPILER_LAUNCHER})
endif()
add_compile_options("$<$<COMPILE_LANGUAGE:CXX>:SHELL:-Xclang -fno-pch-timestamp>")

if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  set(architecture_options -msse4.2 -mpclmul)
elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  # LICM hoists a struct that holds a local's address out of a loop. A coroutine then keeps it across a suspension,
  # although the local stays on the stack (llvm/llvm-project#149604). This ABI passes each span as such a struct.
  # Only clang 22 can switch the pass off. scripts/check-frames looks for the fault.
  if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22)
    message(FATAL_ERROR
      "On ARM64, Cairn needs clang 22 or newer, because ${CMAKE_CXX_COMPILER_VERSION} miscompiles coroutines. "
      "Run scripts/setup.sh, remove the build directory, and configure with a preset.")
  endif()
  set(coroutine_options "SHELL:-mllvm -opt-disable=licm")
  # The nodes of a mixed cluster must compute alike, so char is signed and products are rounded, as on x86-64.
  set(architecture_options -march=armv8-a+crc -fsigned-char -ffp-contract=off ${coroutine_options})
else()
  message(FATAL_ERROR "Cairn needs x86-64 or ARM64, and this is ${CMAKE_SYSTEM_PROCESSOR}.")
endif()
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wno-sign-conversion -Wnon-virtual-dtor
  -Woverloaded-virtual -Werror -fno-omit-frame-pointer ${architecture_options})
if(CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 22)
  add_compile_options(-Wno-c2y-extensions)  # for __COUNTER__ in TRY
endif()
add_compile_options(-fdiagnostics-color=always)
# Installed libraries and programs name files, not where somebody's checkout was.
add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
add_link_options(-fuse-ld=lld)

# Assertions stay on in every build: ours don't depend on NDEBUG.
set(CMAKE_CXX_FLAGS_RELEASE "-O2")
# Backtraces and perf name functions without them (docs/design/build.md).
option(CAIRN_LINE_TABLES "Source lines for debuggers and profilers in a release build" OFF)
if(CAIRN_LINE_TABLES)
  string(APPEND CMAKE_CXX_FLAGS_RELEASE " -gline-tables-only")
endif()
set(CMAKE_CXX_FLAGS_DEBUG "-O0 -g")

set(CAIRN_SANITIZE "" CACHE STRING "Sanitizers for -fsanitize=, e.g. address,undefined or thread")
option(CAIRN_FUZZ "Build the fuzz targets" OFF)
if(CAIRN_SANITIZE)
  # A report needs only lines, and full debug information slows the build down.
  set(CMAKE_CXX_FLAGS_DEBUG "-O1 -gline-tables-only")
  add_compile_options(-fsanitize=${CAIRN_SANITIZE} -fno-sanitize-recover=all)
  string(REPLACE "fuzzer-no-link," "" CAIRN_SANITIZE_LINK "${CAIRN_SANITIZE}")
  add_link_options(-fsanitize=${CAIRN_SANITIZE_LINK})
endif()
