// Leased clients: limited clients (server.h) whose time is renewed at each server separately, and so may have gaps.
//
// Outside its time, a leased client keeps its connections and its calls are refused with Errc::unavailable, so it knows
// that nothing has happened. Calls that are running when the time ends are cancelled with Errc::timed_out.
#pragma once

#include "base/id.h"
#include "base/rng.h"

namespace cairn::srpc {

// A new name. is_limited() is true of it.
Id128 leased_client(Rng& rng);
bool is_leased(const Id128& client);

}  // namespace cairn::srpc
