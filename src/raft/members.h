// Members: who belongs to a group, and what counts as a majority of them.
//
// A change of voters goes through a joint state, in which both the old and the new ones must agree (Ongaro's thesis,
// section 4.3): so any number of them may change at once, and at no moment can two halves decide without each other.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "raft/types.h"

namespace cairn::raft {

struct Members {
  static constexpr size_t kMost = 64;  // of each kind

  // All ascending.
  std::vector<MemberId> voters;
  std::vector<MemberId> leaving;   // in the joint state: those who voted before it; else empty
  std::vector<MemberId> learners;  // get the log, and don't count
  // Of the group's entry in the cluster map that asked for these members. No leader acts on an older entry afterwards.
  uint64_t map_epoch = 0;
  // The group has given away its chunks with higher hashes. Raft only carries this from one membership to the next.
  uint32_t last_hash = UINT32_MAX;
  // In the entry that lowers `last_hash`: the group that gets those chunks. Else 0.
  uint32_t child = 0;

  bool operator==(const Members&) const = default;

  bool is_joint() const { return !leaving.empty(); }
  bool votes(MemberId member) const {
    return std::ranges::binary_search(voters, member) || std::ranges::binary_search(leaving, member);
  }
  // Each once, ascending.
  std::vector<MemberId> all() const;

  // The greatest value that a majority has reached, of both the old and the new voters. `value_of(MemberId)` gives a T.
  template <typename T, typename ValueOf>
  T agreed(ValueOf value_of) const {
    const T of_new = majority<T>(voters, value_of);
    return is_joint() ? std::min(of_new, majority<T>(leaving, value_of)) : of_new;
  }

  // As it stands in the log and in a replica's state.
  std::string encode() const;
  // Errors: corrupt.
  static Result<Members> decode(std::string_view bytes);

 private:
  template <typename T, typename ValueOf>
  static T majority(const std::vector<MemberId>& of, ValueOf value_of) {
    if (of.empty()) return T{};  // a replica that doesn't know yet to whom it belongs
    // Every read and every acknowledgement comes here, so the usual sizes allocate nothing.
    std::array<T, 5> few{};
    std::vector<T> many(of.size() > few.size() ? of.size() : 0);
    const std::span<T> values = many.empty() ? std::span<T>(few).first(of.size()) : std::span<T>(many);
    std::ranges::transform(of, values.begin(), value_of);
    const auto middle = values.begin() + static_cast<ptrdiff_t>((values.size() - 1) / 2);
    std::ranges::nth_element(values, middle);
    return *middle;
  }
};

}  // namespace cairn::raft
