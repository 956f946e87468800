cairn_module(client_keys DEPS cairn_base cairn_reactor cairn_mem cairn_kv cairn_srpc cairn_control cairn_replica
  cairn_client cairn_cluster cairn_block cairn_file fmt::fmt)
