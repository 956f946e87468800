cairn_module(gateway/fuse DEPS cairn_base cairn_reactor cairn_mem cairn_file dep_fuse3)
