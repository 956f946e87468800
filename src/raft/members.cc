#include "raft/members.h"

#include <array>
#include <cstring>

#include "base/assert.h"
#include "base/endian.h"

namespace cairn::raft {
namespace {

// Followed by the voters, those leaving and the learners, four bytes each.
struct MembersOnDisk {
  static constexpr uint8_t kVersion = 2;
  uint8_t version;
  uint8_t voters;
  uint8_t leaving;
  uint8_t learners;
  Le64 map_epoch;
};
static_assert(sizeof(MembersOnDisk) == 12);

// Version 3, of a group that has been split, ends with this.
struct SplitOnDisk {
  static constexpr uint8_t kVersion = 3;
  Le32 last_hash;
  Le32 child;
};
static_assert(sizeof(SplitOnDisk) == 8);

}  // namespace

std::vector<MemberId> Members::all() const {
  std::vector<MemberId> all(voters);
  all.insert(all.end(), leaving.begin(), leaving.end());
  all.insert(all.end(), learners.begin(), learners.end());
  std::ranges::sort(all);
  const auto repeated = std::ranges::unique(all);
  all.erase(repeated.begin(), repeated.end());
  return all;
}

std::string Members::encode() const {
  ASSERT(std::max({voters.size(), leaving.size(), learners.size()}) <= kMost);
  const bool is_split = last_hash != UINT32_MAX;
  const MembersOnDisk head{.version = is_split ? SplitOnDisk::kVersion : MembersOnDisk::kVersion,
                           .voters = static_cast<uint8_t>(voters.size()),
                           .leaving = static_cast<uint8_t>(leaving.size()),
                           .learners = static_cast<uint8_t>(learners.size()),
                           .map_epoch = map_epoch};
  std::string bytes(reinterpret_cast<const char*>(&head), sizeof head);
  for (const auto* list : {&voters, &leaving, &learners}) {
    for (const MemberId member : *list) {
      const Le32 number(member.value);
      bytes.append(reinterpret_cast<const char*>(&number), sizeof number);
    }
  }
  const SplitOnDisk tail{.last_hash = last_hash, .child = child};
  if (is_split) bytes.append(reinterpret_cast<const char*>(&tail), sizeof tail);
  return bytes;
}

Result<Members> Members::decode(std::string_view bytes) {
  if (bytes.size() < sizeof(MembersOnDisk)) return Error(Errc::corrupt, "members: too short");
  MembersOnDisk head;
  std::memcpy(&head, bytes.data(), sizeof head);
  bytes.remove_prefix(sizeof head);
  Members members;
  if (head.version == SplitOnDisk::kVersion && bytes.size() >= sizeof(SplitOnDisk)) {
    SplitOnDisk tail;
    std::memcpy(&tail, bytes.data() + bytes.size() - sizeof tail, sizeof tail);
    bytes.remove_suffix(sizeof tail);
    members.last_hash = tail.last_hash;
    members.child = tail.child;
    if (members.last_hash != UINT32_MAX) head.version = MembersOnDisk::kVersion;
  }
  const size_t count = size_t{head.voters} + head.leaving + head.learners;
  if (head.version != MembersOnDisk::kVersion || std::max({head.voters, head.leaving, head.learners}) > kMost ||
      bytes.size() != count * sizeof(Le32)) {
    return Error(Errc::corrupt, "members: unsupported format");
  }
  members.map_epoch = head.map_epoch;
  const std::array lists = {std::pair(&members.voters, head.voters), std::pair(&members.leaving, head.leaving),
                            std::pair(&members.learners, head.learners)};
  for (const auto& [list, size] : lists) {
    for (uint8_t i = 0; i < size; ++i) {
      Le32 number;
      std::memcpy(&number, bytes.data(), sizeof number);
      bytes.remove_prefix(sizeof number);
      const MemberId member(number);
      if (member == MemberId() || (!list->empty() && member <= list->back())) {
        return Error(Errc::corrupt, "members: not in order");
      }
      list->push_back(member);
    }
  }
  return members;
}

}  // namespace cairn::raft
