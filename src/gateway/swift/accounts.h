// Requests to an account.
#pragma once

#include "gateway/swift/call.h"

namespace cairn::swift {

// GET and HEAD.
Answer get_account(Call& call);
Answer post_account(Call& call);

}  // namespace cairn::swift
