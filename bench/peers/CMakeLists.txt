# Other systems in small programs, to compare with: RPC echos, a store, an iSCSI host. Built where their packages are: scripts/setup.sh --bench.
find_package(PkgConfig)
pkg_check_modules(CAPNP IMPORTED_TARGET capnp-rpc)
pkg_check_modules(ISCSI IMPORTED_TARGET libiscsi)
find_program(CAPNP_COMPILER capnp)

function(cairn_peer name)
  add_executable(peer_${name} ${name}_main.cc ${ARGN})
  set_target_properties(peer_${name} PROPERTIES OUTPUT_NAME ${name} RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bench")
  # Other people's headers aren't ours to warn about.
  target_compile_options(peer_${name} PRIVATE -Wno-everything)
  target_include_directories(peer_${name} PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}/generated")
  add_dependencies(bench_programs peer_${name})
endfunction()

cairn_peer(rocksdb_values)
target_link_libraries(peer_rocksdb_values PRIVATE dep_rocksdb)

if(TARGET dep_grpc)
  cairn_peer(grpc_echo)
  target_link_libraries(peer_grpc_echo PRIVATE dep_grpc)
endif()
if(CAPNP_FOUND AND CAPNP_COMPILER)
  set(out "${PROJECT_BINARY_DIR}/generated/bench/peers")
  file(MAKE_DIRECTORY "${out}")
  add_custom_command(
    OUTPUT "${out}/echo.capnp.c++" "${out}/echo.capnp.h"
    COMMAND "${CAPNP_COMPILER}" compile "-oc++:${out}" --src-prefix=${CMAKE_CURRENT_SOURCE_DIR}
            "${CMAKE_CURRENT_SOURCE_DIR}/echo.capnp"
    DEPENDS echo.capnp)
  # scripts/check-tidy needs the header even where the peers aren't built.
  add_custom_target(capnp_echo_sources ALL DEPENDS "${out}/echo.capnp.h")
  add_dependencies(generated capnp_echo_sources)
  cairn_peer(capnp_echo "${out}/echo.capnp.c++")
  add_dependencies(peer_capnp_echo capnp_echo_sources)
  target_link_libraries(peer_capnp_echo PRIVATE PkgConfig::CAPNP)
  # Debian's headers of it don't compile as C++20 or later.
  set_target_properties(peer_capnp_echo PROPERTIES CXX_STANDARD 17)
endif()
if(ISCSI_FOUND)
  cairn_peer(iscsi_load)
  target_link_libraries(peer_iscsi_load PRIVATE PkgConfig::ISCSI)
endif()
