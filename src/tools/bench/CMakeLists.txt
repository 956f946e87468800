# Of the gateways only headers with what stands on the wire: who measures needn't link what serves.
cairn_module(tools/bench PROFILE library DEPS cairn_tools_srpc cairn_srpc_verbs cairn_mem cairn_reactor cairn_version cairn_base dep_uring fmt::fmt
             nlohmann_json::nlohmann_json cairn_system)
cairn_program(cairn-bench cairn_bench_main.cc PROFILE command DEPS cairn_tools_bench)
