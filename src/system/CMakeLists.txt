find_package(CURL REQUIRED)
cairn_module(system PROFILE library DEPS cairn_base CURL::libcurl)
