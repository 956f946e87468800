// Outline: what Raft needs to know of the log: the terms and sizes of its entries, and who belongs to the group. The
// entries themselves are somewhere else.
//
//        base                        last
//   ─────┤ 7 ├ 8 ─ 9 ─ 10 ─ 11 ─ 12 ─┤        entries up to base are applied, and may be gone
//
// Invariant: base <= last; at(i) exists for base < i <= last.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "raft/members.h"
#include "raft/types.h"

namespace cairn::raft {

struct EntryInfo {
  Term term;
  uint32_t bytes = 0;                           // that it takes to send it
  std::shared_ptr<const Members> members = {};  // it changes who belongs to the group
};

class Outline {
 public:
  Outline(Index base, Term base_term, Members members)
      : base_(base),
        base_term_(base_term),
        last_term_(base_term),
        last_term_from_(base),
        base_members_(std::move(members)) {}

  Index base() const { return base_; }
  Index last() const { return base_ + entries_.size(); }
  Term last_term() const { return last_term_; }
  // None: it isn't known any more, or not yet.
  std::optional<Term> term_at(Index index) const {
    if (index < base_ || index > last()) return std::nullopt;
    if (index >= last_term_from_) return last_term_;
    return index == base_ ? base_term_ : at(index).term;
  }
  const EntryInfo& at(Index index) const {
    ASSERT(index > base_ && index <= last());
    return entries_[index - base_ - 1];
  }

  // The last ones in the log count, committed or not.
  const Members& members() const { return changes_.empty() ? base_members_ : *changes_.rbegin()->second; }
  // Where they came into the log; the base or before it, if no entry here has changed them.
  Index members_since() const { return changes_.empty() ? base_ : changes_.rbegin()->first; }

  // Whether the group may need this member as its leader, when entries up to `commit` are known to be committed. One
  // that a change has removed must lead until that change is committed, if nobody else has it (section 4.2.2 of the
  // thesis).
  bool may_lead(MemberId member, Index commit) const {
    for (auto at = changes_.rbegin(); at != changes_.rend(); ++at) {
      if (at->second->votes(member)) return true;
      if (at->first <= commit) return false;
    }
    return base_members_.votes(member);
  }

  void append(EntryInfo entry) {
    if (entry.members) changes_.emplace(last() + 1, entry.members);
    if (std::exchange(last_term_, entry.term) != entry.term) last_term_from_ = last() + 1;
    entries_.push_back(std::move(entry));
  }
  // Takes back the entries from `from` on.
  void cut(Index from) {
    ASSERT(from > base_ && from <= last());
    entries_.resize(from - base_ - 1);
    changes_.erase(changes_.lower_bound(from), changes_.end());
    last_term_ = entries_.empty() ? base_term_ : entries_.back().term;
    last_term_from_ = last();
  }
  // Entries up to `upto` won't be asked for.
  void forget(Index upto) {
    ASSERT(upto <= last());
    if (upto <= base_) return;
    base_term_ = upto >= last_term_from_ ? last_term_ : at(upto).term;
    entries_.erase(entries_.begin(), entries_.begin() + static_cast<ptrdiff_t>(upto - base_));
    while (!changes_.empty() && changes_.begin()->first <= upto) {
      base_members_ = *changes_.begin()->second;
      changes_.erase(changes_.begin());
    }
    base_ = upto;
  }

 private:
  Index base_;
  Term base_term_;
  // All entries from `last_term_from_` on have this term, so the usual look-up reads none of them.
  Term last_term_;
  Index last_term_from_;
  Members base_members_;
  std::deque<EntryInfo> entries_;
  std::map<Index, std::shared_ptr<const Members>> changes_;  // of the entries here
};

}  // namespace cairn::raft
