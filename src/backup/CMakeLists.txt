cairn_module(backup PROFILE control DEPS cairn_base cairn_reactor cairn_mem cairn_kv cairn_control cairn_client cairn_remote
  cairn_block cairn_file fmt::fmt OpenSSL::Crypto dep_zstd
  TEST_DEPS dep_archive cairn_sim)
