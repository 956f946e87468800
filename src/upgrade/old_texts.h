// The previous release sends errors without reasons, so this file finds them in their messages. That release searches
// the same texts in our errors, whose wording must therefore stay until this file goes.
#pragma once

#include "base/status.h"

namespace cairn::upgrade {

// The same error with the reason and details that its message implies, if any. For srpc::Protocol::infer_reason.
Error infer_reason(const Error& error);

}  // namespace cairn::upgrade
