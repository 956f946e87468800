#include "file/acl.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/assert.h"
#include "file/codec.h"

namespace cairn::file {
namespace {

constexpr uint32_t kAclVersion = 2;
constexpr size_t kAclEntryBytes = 8;
constexpr uint32_t kNamedAclTags = kAclUser | kAclGroup;
constexpr uint32_t kRequiredAclTags = kAclOwner | kAclOwningGroup | kAclOthers;

uint8_t subsets_of(uint32_t permissions) {
  uint8_t subsets = 0;
  for (uint32_t wanted = 0; wanted < 8; ++wanted) {
    if ((wanted & ~permissions) == 0) subsets |= static_cast<uint8_t>(1U << wanted);
  }
  return subsets;
}

}  // namespace

// Like Linux, it accepts named entries in any order, and repeated ones.
std::optional<Acl> Acl::parse(std::string_view bytes) {
  Decoder decoder(bytes);
  if (bytes.size() > kMaxBytes || decoder.read<uint32_t>() != kAclVersion) return std::nullopt;
  Acl acl;
  acl.entries_.resize(bytes.size() / kAclEntryBytes);
  uint32_t seen = 0;
  for (Entry& entry : acl.entries_) {
    decoder(entry);
    if (!std::has_single_bit(entry.tag) || entry.tag > kAclOthers || entry.permissions > 7) return std::nullopt;
    const bool repeats = (seen & entry.tag & ~kNamedAclTags) != 0;
    if (repeats || entry.tag < std::bit_floor(seen)) return std::nullopt;
    // The kernel would refuse to read it back.
    if ((entry.tag & kNamedAclTags) != 0 && entry.id == UINT32_MAX) return std::nullopt;
    seen |= entry.tag;
  }
  if (!decoder.complete() || (seen & kRequiredAclTags) != kRequiredAclTags) return std::nullopt;
  if ((seen & kNamedAclTags) != 0 && (seen & kAclMask) == 0) return std::nullopt;
  ASSERT(acl.group_class().tag == (acl.is_extended() ? kAclMask : kAclOwningGroup));
  return acl;
}

std::string Acl::bytes() const {
  Encoder encoder;
  encoder(kAclVersion);
  for (const Entry& entry : entries_) encoder(entry);
  return encoder.take();
}

std::string Acl::bytes_of(std::vector<Entry> entries) {
  std::ranges::sort(entries, {}, [](const Entry& entry) { return std::pair(entry.tag, entry.id); });
  Acl unchecked;
  unchecked.entries_ = std::move(entries);
  return unchecked.bytes();
}

Acl Acl::of_mode(uint32_t mode) {
  Acl acl;
  acl.entries_ = {Entry{kAclOwner}, Entry{kAclOwningGroup}, Entry{kAclOthers}};
  acl.set_mode(mode);
  return acl;
}

uint32_t Acl::mode() const {
  return uint32_t{entries_.front().permissions} << 6 | uint32_t{group_class().permissions} << 3 |
         entries_.back().permissions;
}

void Acl::set_mode(uint32_t mode) {
  entries_.front().permissions = mode >> 6 & 7;
  group_class().permissions = mode >> 3 & 7;
  entries_.back().permissions = mode & 7;
}

// One entry must grant all that is wanted: the permissions of two groups don't add up.
uint8_t Acl::rights_of(const Caller& caller, uint32_t owning_group) const {
  const uint32_t mask = group_class().permissions;
  uint8_t of_groups = 0;
  for (const Entry& entry : entries_) {
    if (entry.tag == kAclUser && entry.id == caller.uid) return subsets_of(entry.permissions & mask);
    if ((entry.tag == kAclOwningGroup && caller.is_in(owning_group)) ||
        (entry.tag == kAclGroup && caller.is_in(entry.id)))
      of_groups |= subsets_of(entry.permissions & mask);
  }
  return of_groups != 0 ? of_groups : subsets_of(entries_.back().permissions);
}

std::string AclPair::bytes() const { return encode(access.bytes(), inherited ? inherited->bytes() : std::string()); }

std::optional<AclPair> AclPair::parse(std::string_view bytes) {
  std::string first;
  std::string second;
  if (!decode(bytes, first, second)) return std::nullopt;
  std::optional<Acl> acl = Acl::parse(first);
  if (!acl) return std::nullopt;
  return AclPair{*std::move(acl), Acl::parse(second)};
}

}  // namespace cairn::file
