// A leader hint in the details of a refusal. There it needs no payload memory, so it is never left out.
#pragma once

#include "base/status.h"
#include "replica/write_tag.h"

namespace cairn::replica {

// The message ends in "[leader 2, term 5, index 900]", for people and for the previous release.
Error with_hint(const Error& error, const LeaderHint& hint);
// A hint without a leader if the error has none.
LeaderHint hint_of(const Error& error);

}  // namespace cairn::replica
