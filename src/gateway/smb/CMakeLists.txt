cairn_module(gateway/smb PROFILE control DEPS cairn_base cairn_reactor cairn_control cairn_cluster cairn_identity cairn_object cairn_file OpenSSL::Crypto)
