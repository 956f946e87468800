cairn_module(upgrade DEPS cairn_base cairn_control)
