cairn_module(engine DEPS cairn_base cairn_reactor cairn_mem cairn_kv tsl::robin_map)
