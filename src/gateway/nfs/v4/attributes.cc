#include "gateway/nfs/v4/attributes.h"

#include <algorithm>
#include <array>
#include <bit>
#include <initializer_list>
#include <string>
#include <utility>

#include "base/decimal.h"
#include "file/protocol.h"

namespace cairn::nfs::v4 {
namespace {

enum Attribute : uint8_t {
  kSupportedAttrs = 0,
  kType = 1,
  kFhExpireType = 2,
  kChange = 3,
  kSize = 4,
  kLinkSupport = 5,
  kSymlinkSupport = 6,
  kNamedAttr = 7,
  kFsid = 8,
  kUniqueHandles = 9,
  kLeaseTime = 10,
  kRdattrError = 11,
  kAcl = 12,
  kAclSupport = 13,
  kCanSetTime = 15,
  kCaseInsensitive = 16,
  kCasePreserving = 17,
  kChownRestricted = 18,
  kFileHandle = 19,
  kFileId = 20,
  kFilesAvail = 21,
  kFilesFree = 22,
  kFilesTotal = 23,
  kHomogeneous = 26,
  kMaxFileSize = 27,
  kMaxLink = 28,
  kMaxName = 29,
  kMaxRead = 30,
  kMaxWrite = 31,
  kMode = 33,
  kNoTrunc = 34,
  kNumLinks = 35,
  kOwner = 36,
  kOwnerGroup = 37,
  kRawDev = 41,
  kSpaceAvail = 42,
  kSpaceFree = 43,
  kSpaceTotal = 44,
  kSpaceUsed = 45,
  kTimeAccess = 47,
  kTimeAccessSet = 48,
  kTimeDelta = 51,
  kTimeMetadata = 52,
  kTimeModify = 53,
  kTimeModifySet = 54,
  kMountedOnFileId = 55,
  kSuppAttrExclCreat = 75,
  kChangeAttrType = 79,
  kModeUmask = 81,  // RFC 8275
  kXattrSupport = 82,
};

constexpr int64_t kSecondNs = 1'000'000'000;

Bitmap bits_of(std::initializer_list<Attribute> attributes) {
  Bitmap bits;
  for (const Attribute attribute : attributes) bits.set(attribute);
  return bits;
}

const Bitmap kWriteOnly = bits_of({kTimeAccessSet, kTimeModifySet, kModeUmask});
const Bitmap kSettable = bits_of({kSize, kMode, kOwner, kOwnerGroup, kTimeAccessSet, kTimeModifySet, kModeUmask});
const Bitmap kOfUsage = bits_of({kFilesAvail, kFilesFree, kFilesTotal, kSpaceAvail, kSpaceFree, kSpaceTotal});
const Bitmap kOfVersion42 = bits_of({kChangeAttrType, kModeUmask, kXattrSupport});
const Bitmap kOfFile = bits_of({kType, kChange, kFsid, kFileHandle, kFileId, kNumLinks, kRawDev, kSpaceUsed,
                                kTimeAccess, kTimeMetadata, kTimeModify, kMountedOnFileId});
const Bitmap kTrue = bits_of({kLinkSupport, kSymlinkSupport, kUniqueHandles, kCanSetTime, kCasePreserving,
                              kChownRestricted, kHomogeneous, kNoTrunc, kXattrSupport});
// Handles are persistent, and the change attribute grows.
const Bitmap kZero = bits_of({kFhExpireType, kNamedAttr, kRdattrError, kCaseInsensitive, kChangeAttrType});
const Bitmap kOfServer = bits_of({kSupportedAttrs, kLeaseTime, kMaxFileSize, kMaxLink, kMaxName, kMaxRead, kMaxWrite,
                                  kTimeDelta, kSuppAttrExclCreat, kAclSupport});

Bitmap supported_attributes(uint32_t minor_version, bool with_acl) {
  static const Bitmap kAll = kSettable | kOfUsage | kOfFile | kOfServer | kTrue | kZero;
  Bitmap supported = minor_version == 1 ? kAll & ~kOfVersion42 : kAll;
  return supported.set(kAcl, with_acl);
}

void write_time(XdrWriter& out, int64_t unix_ns) {
  const int64_t rest = unix_ns % kSecondNs;
  out.u64(static_cast<uint64_t>(unix_ns / kSecondNs - (rest < 0 ? 1 : 0)));
  out.u32(static_cast<uint32_t>(rest < 0 ? rest + kSecondNs : rest));
}

XdrWriter& write_of_file_system(XdrWriter& out, size_t attribute, const AttributeSource& source) {
  const file::Usage& usage = source.usage;
  switch (attribute) {
    case kSupportedAttrs:
    case kSuppAttrExclCreat:
      write_bitmap(out, supported_attributes(source.minor_version, true) &
                            (attribute == kSupportedAttrs ? ~Bitmap() : kSettable));
      return out;
    case kAclSupport:
      return out.u32(3);  // entries that allow and deny
    case kLeaseTime:
      return out.u32(source.lease_seconds);
    case kFilesAvail:
    case kFilesFree:
      return out.u64(usage.available_files);
    case kFilesTotal:
      return out.u64(usage.files + usage.available_files);
    case kSpaceAvail:
    case kSpaceFree:
      return out.u64(usage.available_bytes);
    case kSpaceTotal:
      return out.u64(usage.bytes + usage.available_bytes);
    case kMaxFileSize:
      return out.u64(file::kMaxFileBytes);
    case kMaxLink:
      return out.u32(file::kMaxLinks);
    case kMaxName:
      return out.u32(file::kMaxNameBytes);
    case kMaxRead:
    case kMaxWrite:
      return out.u64(kMaxTransferBytes);
    case kTimeDelta:
      return out.u64(0).u32(1);
    default:
      ASSERT(kTrue[attribute] || kZero[attribute]);
      return out.flag(kTrue[attribute]);
  }
}

XdrWriter& write_value(XdrWriter& out, size_t attribute, const AttributeSource& source) {
  const file::Attributes& file = source.file;
  const auto file_system = std::bit_cast<std::array<uint64_t, 2>>(source.grant.file_system);
  switch (attribute) {
    case kType:
      return out.u32(std::to_underlying(file.type));
    case kChange:
      return out.u64(static_cast<uint64_t>(file.ctime));
    case kSize:
      return out.u64(file.size);
    case kFsid:
      return out.u64(file_system[0]).u64(file_system[1]);
    case kAcl:
      write_aces(out, *source.acl);
      return out;
    case kFileHandle:
      return out.opaque(source.grant.handle_of(source.node).bytes());
    case kFileId:
      return out.u64(source.node.visible_id());
    case kMountedOnFileId:
      return out.u64(source.node == file::Node() ? file_system[0] | 1 : source.node.visible_id());
    case kMode:
      return out.u32(file.mode);
    case kNumLinks:
      return out.u32(file.links);
    case kOwner:
    case kOwnerGroup:
      return out.opaque(std::to_string(attribute == kOwner ? file.uid : file.gid));
    case kRawDev:
      return out.u32(file.device_major).u32(file.device_minor);
    case kSpaceUsed:
      return out.u64(file.allocated);
    case kTimeAccess:
    case kTimeMetadata:
    case kTimeModify:
      write_time(out, attribute == kTimeAccess ? file.atime : attribute == kTimeModify ? file.mtime : file.ctime);
      return out;
    default:
      return write_of_file_system(out, attribute, source);
  }
}

void write_values(XdrWriter& out, const Bitmap& given, const AttributeSource& source) {
  for (size_t attribute = 0; attribute <= kXattrSupport; ++attribute) {
    if (given[attribute]) write_value(out, attribute, source);
  }
}

Outcome<uint32_t> read_numeric_owner(XdrReader& reader) {
  const std::string_view text = reader.opaque(kMaxOwnerBytes);
  if (!reader.ok()) return Code::badxdr;
  if (text.empty()) return Code::inval;
  if (const auto id = parse_decimal<uint32_t>(text)) return *id;
  return Code::badowner;
}

// Like Linux's file systems, it stores the nearest time that it can.
Outcome<int64_t> read_time_to_set(XdrReader& reader) {
  constexpr int64_t kMaxSeconds = INT64_MAX / kSecondNs - 1;
  if (!reader.flag()) return file::AttributeChanges::kNow;
  const int64_t seconds = std::clamp(static_cast<int64_t>(reader.u64()), -kMaxSeconds, kMaxSeconds);
  const uint32_t nanoseconds = reader.u32();
  if (nanoseconds >= kSecondNs) return Code::inval;
  return seconds * kSecondNs + nanoseconds;
}

}  // namespace

Done check_readable(const Bitmap& wanted) {
  if ((wanted & kWriteOnly).any()) return Code::inval;
  return {};
}

bool needs_usage(const Bitmap& wanted) { return (wanted & kOfUsage).any(); }
bool has_acl(const Bitmap& mask) { return mask[kAcl]; }
bool has_umask(const Bitmap& mask) { return mask[kModeUmask]; }
Bitmap only_size(const Bitmap& mask) { return mask & bits_of({kSize}); }

void write_attributes(XdrWriter& out, const Bitmap& wanted, const AttributeSource& source) {
  const Bitmap given = wanted & supported_attributes(source.minor_version, source.acl != nullptr) & ~kWriteOnly;
  write_bitmap(out, given);
  const size_t begin = out.u32(0).size();
  write_values(out, given, source);
  out.set_u32(begin - sizeof(uint32_t), static_cast<uint32_t>(out.size() - begin));
}

bool write_attribute_error(XdrWriter& out, const Bitmap& wanted, Code error) {
  if (!wanted[kRdattrError]) return false;
  write_bitmap(out, bits_of({kRdattrError}));
  out.u32(sizeof error).u32(std::to_underlying(error));
  return true;
}

Outcome<bool> has_attributes(const AttributeSource& source, const PackedAttributes& expected) {
  if ((expected.mask & ~supported_attributes(source.minor_version, source.acl != nullptr)).any())
    return Code::attrnotsupp;
  if (expected.mask[kRdattrError]) return Code::inval;
  TRY(check_readable(expected.mask));
  XdrWriter actual;
  write_values(actual, expected.mask, source);
  return actual.take() == expected.values;
}

Outcome<file::AttributeChanges> read_changes(const PackedAttributes& packed, uint32_t minor_version, file::Aces* acl) {
  const Bitmap& mask = packed.mask;
  if ((mask & ~supported_attributes(minor_version, acl != nullptr)).any()) return Code::attrnotsupp;
  if ((mask & ~kSettable).reset(kAcl).any()) return Code::inval;
  XdrReader reader(packed.values);
  file::AttributeChanges changes;
  if (mask[kSize]) changes.size = reader.u64();
  if (mask[kAcl]) {
    std::optional<file::Aces> aces = file::read_aces(reader);
    if (!aces) return reader.ok() ? Code::inval : Code::badxdr;
    *acl = *std::move(aces);
  }
  if (mask[kMode]) changes.mode = reader.u32();
  for (const auto& [attribute, id] : {std::pair(kOwner, &changes.uid), std::pair(kOwnerGroup, &changes.gid)}) {
    if (!mask[attribute]) continue;
    TRY(*id, read_numeric_owner(reader));
  }
  for (const auto& [attribute, time] :
       {std::pair(kTimeAccessSet, &changes.atime), std::pair(kTimeModifySet, &changes.mtime)}) {
    if (!mask[attribute]) continue;
    TRY(*time, read_time_to_set(reader));
  }
  if (mask[kModeUmask]) changes.mode = reader.u32();
  const uint32_t umask = mask[kModeUmask] ? reader.u32() : 0;
  if (!reader.ok() || !reader.rest().empty()) return Code::badxdr;
  if (changes.mode.value_or(0) > 07777 || umask > 0777 || (mask[kMode] && mask[kModeUmask])) return Code::inval;
  if (mask[kModeUmask]) changes.mode = file::mode_with_umask(*changes.mode, umask);
  return changes;
}

void write_change(XdrWriter& out, const file::Transition& transition) {
  // A repeated request doesn't know the value before it. Any other one makes the client drop its cache.
  out.flag(transition.before.has_value());
  out.u64(transition.before ? static_cast<uint64_t>(transition.before->ctime) : 0);
  out.u64(transition.after ? static_cast<uint64_t>(transition.after->ctime) : 1);
}

}  // namespace cairn::nfs::v4
