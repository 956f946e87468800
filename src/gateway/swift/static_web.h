// A container as a web site: X-Container-Meta-Web-Index, -Listings, -Listings-Css and -Error. Everything is read with
// the requester's rights.
#pragma once

#include "gateway/swift/call.h"

namespace cairn::swift {

// A GET or HEAD without a token, or with X-Web-Mode, to a container that has one of those headers.
bool is_web_request(const Call& call);
Answer serve_web(Call& call);

}  // namespace cairn::swift
