cairn_module(oidc PROFILE control DEPS cairn_base cairn_reactor cairn_system cairn_client cairn_remote cairn_access cairn_identity cairn_object
  dep_cjose nlohmann_json::nlohmann_json OpenSSL::Crypto TEST_DEPS cairn_replica)
