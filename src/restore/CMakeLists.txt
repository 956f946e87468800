cairn_module(restore PROFILE control DEPS cairn_base cairn_reactor cairn_mem cairn_kv cairn_control cairn_client cairn_remote
  cairn_cluster cairn_access cairn_identity cairn_object cairn_block cairn_file cairn_client_keys cairn_backup
  cairn_gateway_smb fmt::fmt)
