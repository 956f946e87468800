cairn_module(gateway/smb DEPS cairn_base cairn_reactor cairn_control cairn_cluster cairn_object cairn_file OpenSSL::Crypto)
