cairn_module(access DEPS cairn_base cairn_reactor nlohmann_json::nlohmann_json)
