# Build profiles: the compiler options and the precompiled headers of each kind of code
# (docs/design/build.md). A source still includes every header that it uses, because
# scripts/check-headers and scripts/check-tidy compile without the precompiled ones.

function(cairn_use_options_of profile target)
  get_target_property(options cairn_profile_${profile} CAIRN_OPTIONS)
  # CMake would give programs -fPIE, and they could not share precompiled headers with libraries.
  set_target_properties(${target} PROPERTIES POSITION_INDEPENDENT_CODE OFF)
  target_compile_options(${target} PRIVATE ${options})
endfunction()

# cairn_define_profile(NAME [OPTIONS option ...] [DEPS target ...] HEADERS header ...)
function(cairn_define_profile name)
  cmake_parse_arguments(ARG "" "" "OPTIONS;DEPS;HEADERS" ${ARGN})
  set(target cairn_profile_${name})
  file(CONFIGURE OUTPUT "${PROJECT_BINARY_DIR}/profiles/${name}.cc" CONTENT "")
  add_library(${target} OBJECT "${PROJECT_BINARY_DIR}/profiles/${name}.cc")
  set_property(TARGET ${target} PROPERTY CAIRN_OPTIONS -fPIC ${ARG_OPTIONS})
  cairn_use_options_of(${name} ${target})
  target_include_directories(${target} PRIVATE "${PROJECT_SOURCE_DIR}/src")
  target_link_libraries(${target} PRIVATE fmt::fmt spdlog::spdlog Threads::Threads ${ARG_DEPS})
  target_precompile_headers(${target} PRIVATE ${ARG_HEADERS})
endfunction()

# cairn_use_profile(NAME TARGET)
function(cairn_use_profile name target)
  cairn_use_options_of(${name} ${target})
  target_precompile_headers(${target} REUSE_FROM cairn_profile_${name})
endfunction()

block()
  set(standard <algorithm> <array> <charconv> <coroutine> <cstring> <deque> <functional> <map> <memory> <optional> <ranges>
    <set> <span> <string> <string_view> <unordered_map> <utility> <variant> <vector> <fmt/format.h>)
  # Only headers that rarely change, since each change rebuilds the whole profile.
  set(runtime src/base/id.h src/base/log.h src/base/metrics.h src/base/status.h src/mem/buf_chain.h src/mem/pool.h
    src/reactor/deadline.h src/reactor/loop.h src/reactor/scope.h src/reactor/sync.h src/reactor/task.h)
  set(rpc src/reactor/reactor.h src/srpc/channel.h src/srpc/server.h <boost/container/flat_map.hpp>
    <boost/container/small_vector.hpp>)
  set(json <filesystem> cmake/json_instances.h)
  # Without exceptions, the JSON library would abort without saying why.
  set(no_exceptions -fno-exceptions "-DJSON_THROW_USER(error)=__assert_fail((error).what(),__FILE__,__LINE__,__func__)")
  set(small $<$<CONFIG:Release>:-Oz>)

  cairn_define_profile(library HEADERS ${standard} ${runtime})
  cairn_define_profile(data_path OPTIONS ${no_exceptions} HEADERS ${standard} ${runtime} ${rpc})
  cairn_define_profile(control OPTIONS ${no_exceptions} ${small}
    HEADERS ${standard} ${runtime} ${rpc} ${json} src/client/client.h src/control/cluster_map.h)
  cairn_define_profile(command OPTIONS ${small} HEADERS ${standard} ${json} <CLI/CLI.hpp>)
  if(GTest_FOUND)
    set(test DEPS GTest::gmock HEADERS ${standard} ${runtime} ${rpc} <gtest/gtest.h> <gmock/gmock.h>)
    cairn_define_profile(test OPTIONS $<$<CONFIG:Release>:-O0> ${test})
    cairn_define_profile(heavy_test OPTIONS ${no_exceptions} ${test})
  endif()
endblock()
