cairn_module(replica DEPS cairn_base cairn_reactor cairn_mem cairn_kv cairn_raft cairn_engine cairn_srpc cairn_control
  cairn_upgrade)
