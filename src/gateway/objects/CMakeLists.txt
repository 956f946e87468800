cairn_module(gateway/objects DEPS cairn_gateway_http cairn_object cairn_access nlohmann_json::nlohmann_json OpenSSL::Crypto)
