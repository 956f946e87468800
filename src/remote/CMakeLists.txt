find_package(CURL REQUIRED)
cairn_proto(remote_proto registry.proto)
cairn_module(remote DEPS cairn_client cairn_control cairn_system cairn_reactor cairn_base CURL::libcurl OpenSSL::Crypto
  dep_pugixml protobuf::libprotobuf EXTRA_SOURCES ${remote_proto})
