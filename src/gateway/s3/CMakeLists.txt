cairn_module(gateway/s3 DEPS cairn_gateway_http cairn_gateway_objects cairn_oidc cairn_remote cairn_mem cairn_reactor cairn_base dep_isal dep_pugixml OpenSSL::Crypto)
