cairn_module(admin DEPS cairn_base cairn_reactor cairn_mem cairn_block cairn_cluster cairn_object cairn_file cairn_gateway_http cairn_gateway_s3 cairn_gateway_nvmf cairn_gateway_smb cairn_migration fmt::fmt nlohmann_json::nlohmann_json
  OpenSSL::Crypto
  TEST_DEPS cairn_replica)
