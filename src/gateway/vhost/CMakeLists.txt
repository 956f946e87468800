cairn_module(gateway/vhost DEPS cairn_block cairn_mem cairn_reactor cairn_base fmt::fmt)
