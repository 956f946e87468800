cairn_proto(cluster_proto messages.proto)
cairn_module(cluster DEPS cairn_base cairn_reactor cairn_srpc cairn_control cairn_upgrade cairn_replica protobuf::libprotobuf
  nlohmann_json::nlohmann_json cairn_system OpenSSL::Crypto
  EXTRA_SOURCES ${cluster_proto})
