cairn_module(gateway/http DEPS cairn_mem cairn_reactor cairn_base fmt::fmt OpenSSL::SSL)
