// TempURL keys and version locations lend rights to later requests: the current rights of whoever has set them.
#pragma once

#include <string>

#include "gateway/swift/call.h"
#include "gateway/swift/metadata.h"
#include "object/header_setter.h"

namespace cairn::swift {

// The requester, for each of the changes that lends rights.
Task<Outcome<object::HeaderSetters>> setters_of_changes(Call& call, const HeaderMap& changes);
void apply_setters(object::HeaderSetters& stored, const HeaderMap& changes, const object::HeaderSetters& setters);

// Errors: 401, if the setter or its access key is gone or locked out; for a TempURL key also after an earlier lock-out.
Task<Outcome<access::Principal>> principal_of_setter(Call& call, std::string header, object::HeaderSetter setter);

// Leaves out the TempURL keys with which the requester could act as somebody else.
Task<Outcome<HeaderMap>> without_keys_of_others(Call& call, HeaderMap headers, const object::HeaderSetters& setters);

}  // namespace cairn::swift
