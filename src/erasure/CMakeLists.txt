cairn_module(erasure DEPS cairn_client cairn_replica cairn_control dep_isal)
