# Every library comes from Debian (scripts/setup.sh). Imported as targets `dep_NAME`, system headers.
find_package(PkgConfig REQUIRED)
foreach(pair uring:liburing isal:libisal rocksdb:rocksdb ibverbs:libibverbs rdmacm:librdmacm jemalloc:jemalloc
    fuse3:fuse3 numa:numa zip:libzip zstd:libzstd archive:libarchive ldap:ldap)
  string(REPLACE ":" ";" pair "${pair}")
  list(GET pair 0 name)
  list(GET pair 1 package)
  pkg_check_modules(dep_${name}_pc QUIET IMPORTED_TARGET ${package})
  add_library(dep_${name} INTERFACE)
  if(dep_${name}_pc_FOUND)
    target_link_libraries(dep_${name} INTERFACE PkgConfig::dep_${name}_pc)
  else()
    # Debian's rocksdb has no .pc file in some releases: the header decides.
    find_library(dep_${name}_lib NAMES ${name} REQUIRED)
    target_link_libraries(dep_${name} INTERFACE ${dep_${name}_lib})
  endif()
endforeach()

find_package(OpenSSL REQUIRED)
find_package(fmt REQUIRED)
find_package(spdlog REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(tsl-robin-map REQUIRED)
find_package(Protobuf REQUIRED)
find_package(Threads REQUIRED)
find_library(PUGIXML_LIBRARY NAMES pugixml REQUIRED)
add_library(dep_pugixml INTERFACE)
target_link_libraries(dep_pugixml INTERFACE ${PUGIXML_LIBRARY})
# Its .pc file requires jansson's, which Debian's package does not depend on.
find_library(CJOSE_LIBRARY NAMES cjose REQUIRED)
add_library(dep_cjose INTERFACE)
target_link_libraries(dep_cjose INTERFACE ${CJOSE_LIBRARY})
find_package(GTest)

# Optional: `make run` installs no gRPC. Each query of pkg-config walks Abseil's dependencies for seconds, and
# pkg_check_modules makes a dozen.
execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --libs grpc++ OUTPUT_VARIABLE grpc_libraries
  OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(grpc_libraries)
  separate_arguments(grpc_libraries UNIX_COMMAND "${grpc_libraries}")
  add_library(dep_grpc INTERFACE)
  target_link_libraries(dep_grpc INTERFACE ${grpc_libraries})
endif()
