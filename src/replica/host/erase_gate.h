// EraseGate: the one rule for erasing a replica, or a position's fragments, that the cluster map has dropped.
//
// Invariant: such a copy is erased only after an audit (copy_audit.h) has found that the
// remaining copy needs nothing from it, or after a command has named the loss. Why the map dropped it does not matter.
// Nothing is stored: after a restart the audit begins again.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "replica/copy_audit.h"
#include "replica/group.h"

namespace cairn::replica {

struct KeptCopy {
  engine::GroupId group{};
  control::ReplicaEntry place{};
  std::string obstacle{};  // why its audit keeps failing, or ""
  bool diverged = false;   // it has committed entries that the group lacks
  // Of a replica from which a recovery can restart the group, with the end of its log.
  std::optional<ReplicaState> state{};
  raft::Index last_index{};
  raft::Term last_term{};
};

class EraseGate {
 public:
  enum class Verdict : uint8_t {
    erase,
    reuse,  // the map has the group at this place again, and it begins with this data
  };
  // Gives the position's owner the fragments on the shard that it lacks.
  using FragmentSalvage = std::function<Task<Result<void>>(engine::Shard*, engine::GroupId, CancelToken)>;

  // `on_split` is called after a kept copy has split off a child.
  EraseGate(GroupHost& host, std::function<void()> on_split) : host_(host), on_split_(std::move(on_split)) {}
  void set_fragment_salvage(FragmentSalvage salvage) { salvage_ = std::move(salvage); }

  // Waits until the copy has no calls in flight, and for as long as it must be kept. Errors: the token's reason.
  Task<Result<Verdict>> pass(control::ReplicaEntry place, Group* copy, CancelToken token);
  std::vector<KeptCopy> kept() const;
  bool is_splitting(const control::ReplicaEntry& place, engine::GroupId group) const;

 private:
  struct Case {
    KeptCopy kept{};
    Group* copy = nullptr;
    std::map<engine::GroupId, CopyAudit> audits{};  // of the groups that have its data, which splits make several
    uint32_t group_count = 0;                       // of the map from which those were found
    bool has_keys = false;
    bool meets_corrupt_keys = false;
    bool splitting = false;
  };

  bool is_listed(engine::GroupId group, const control::ReplicaEntry& place) const;
  bool is_given_up(engine::GroupId group, const control::ReplicaEntry& place) const;
  std::optional<Verdict> verdict_of_map(const Case& one) const;
  CopyAudit::Options audit_options(const Case& one, engine::GroupId group) const;
  Task<Result<Verdict>> decide(Case* one, CancelToken token);
  Task<Result<void>> find_groups(Case* one, CancelToken token);
  Task<Result<void>> split_position(Case* one, std::set<engine::GroupId> groups);
  Task<Result<void>> audit(Case* one, CancelToken token);

  GroupHost& host_;
  std::function<void()> on_split_;
  FragmentSalvage salvage_;
  std::list<Case> cases_;
  uint32_t running_audits_ = 0;
};

}  // namespace cairn::replica
