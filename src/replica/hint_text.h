// A leader hint at the end of a refusal's message: "... [leader 2, term 5, index 900]". There it needs no payload
// memory, so it is never left out; people can read it, and clients of the first release ignore it.
#pragma once

#include <string_view>

#include "base/status.h"
#include "replica/write_tag.h"

namespace cairn::replica {

Error with_hint(const Error& error, const LeaderHint& hint);
// A hint without a leader if the message has none.
LeaderHint hint_in(std::string_view message);

}  // namespace cairn::replica
