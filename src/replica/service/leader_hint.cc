#include "replica/leader_hint.h"

#include <fmt/core.h>

#include "base/reason.h"

namespace cairn::replica {

Error with_hint(const Error& error, const LeaderHint& hint) {
  if (hint.leader == raft::MemberId()) return error;
  return {error.code(),
          Reason::leader_hint,
          fmt::format("{} [leader {}, term {}, index {}]", error.message(), hint.leader.value, hint.term.value,
                      hint.floor.value),
          {hint.leader.value, hint.term.value, hint.floor.value}};
}

LeaderHint hint_of(const Error& error) {
  const auto [leader, term, floor] = error.details();
  if (error.reason() != Reason::leader_hint || leader > UINT32_MAX) return {};
  return {raft::MemberId(static_cast<uint32_t>(leader)), raft::Term(term), raft::Index(floor)};
}

}  // namespace cairn::replica
