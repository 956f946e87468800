cairn_module(file DEPS cairn_base cairn_reactor cairn_mem cairn_kv cairn_engine cairn_srpc cairn_control cairn_replica
  cairn_client)
