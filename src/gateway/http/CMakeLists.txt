cairn_module(gateway/http PROFILE library DEPS cairn_srpc cairn_mem cairn_reactor cairn_base fmt::fmt OpenSSL::SSL)
