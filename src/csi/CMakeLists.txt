if(NOT TARGET dep_grpc)
  return()
endif()

find_package(CURL REQUIRED)
cairn_proto(csi_messages rpc/csi.proto)
cairn_module(csi PROFILE command DEPS cairn_cli cairn_reactor cairn_version protobuf::libprotobuf dep_grpc
  EXTRA_SOURCES ${csi_messages})
# So that the unit tests link none of gRPC's code, and an edit elsewhere parses none of its headers.
set_source_files_properties(rpc/grpc_server.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
cairn_program(cairn-csi cairn_csi_main.cc PROFILE command DEPS cairn_csi)
# pkg-config names dozens of libraries that only gRPC itself calls.
target_link_options(cairn_csi INTERFACE LINKER:--as-needed)
