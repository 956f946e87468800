find_package(CURL REQUIRED)
cairn_module(remote DEPS cairn_client cairn_reactor cairn_base CURL::libcurl OpenSSL::Crypto dep_pugixml)
