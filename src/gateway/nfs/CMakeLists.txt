cairn_module(gateway/nfs DEPS cairn_base cairn_reactor cairn_mem cairn_file)
