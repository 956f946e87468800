// Metadata headers of accounts, containers and objects.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "gateway/swift/call.h"

namespace cairn::swift {

using HeaderMap = std::map<std::string, std::string>;  // names in lower case

// The headers that begin with "x-KIND-meta-", whole. One that "x-remove-KIND-meta-" names has an empty value.
Outcome<HeaderMap> metadata_changes(const http::Headers& headers, std::string_view kind);
// Adds the header `name` to the changes, if the request sets or removes it.
void add_change(HeaderMap& changes, const http::Headers& headers, const std::string& name);
// An empty value removes. Errors: 400, if the metadata would exceed a limit.
Outcome<void> apply_changes(HeaderMap& stored, const HeaderMap& changes);

// Secret keys and ACLs: only those who administer the account read and set them.
bool is_privileged(std::string_view name);
void set_stored_headers(Call& call, const HeaderMap& stored, bool with_privileged);
// "X-Object-Meta-Colour" of "x-object-meta-colour".
std::string title_case(std::string_view name);
std::string_view value_of(const HeaderMap& headers, const char* name);

}  // namespace cairn::swift
