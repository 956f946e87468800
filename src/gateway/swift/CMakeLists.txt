cairn_module(gateway/swift DEPS cairn_gateway_s3 cairn_gateway_objects dep_isal nlohmann_json::nlohmann_json OpenSSL::Crypto)
