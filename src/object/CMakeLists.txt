cairn_proto(object_proto records/records.proto)
cairn_module(object DEPS cairn_base cairn_reactor cairn_mem cairn_system cairn_kv cairn_engine cairn_control cairn_upgrade cairn_client
  cairn_remote cairn_erasure cairn_access cairn_identity OpenSSL::Crypto nlohmann_json::nlohmann_json protobuf::libprotobuf TEST_DEPS cairn_replica EXTRA_SOURCES ${object_proto})
