cairn_module(tools/inspect PROFILE command DEPS cairn_engine cairn_kv cairn_mem cairn_reactor cairn_system cairn_base fmt::fmt
             nlohmann_json::nlohmann_json)
cairn_program(cairn-inspect cairn_inspect_main.cc PROFILE command DEPS cairn_tools_inspect cairn_version)
