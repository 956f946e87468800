cairn_proto(identity_proto records.proto)
cairn_module(identity PROFILE control DEPS cairn_base cairn_reactor cairn_kv cairn_control cairn_client cairn_access
  protobuf::libprotobuf EXTRA_SOURCES ${identity_proto})
