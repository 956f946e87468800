#include "gateway/nfs/v3/wire.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

namespace cairn::nfs::v3 {
namespace {

using file::Status;

constexpr int64_t kSecondNs = 1'000'000'000;

// The seconds are unsigned, so earlier and later times stand at the ends of their range.
void write_time(XdrWriter& out, int64_t unix_ns) {
  const int64_t time = std::clamp<int64_t>(unix_ns, 0, int64_t{UINT32_MAX} * kSecondNs);
  out.u32(static_cast<uint32_t>(time / kSecondNs)).u32(static_cast<uint32_t>(time % kSecondNs));
}

std::optional<int64_t> read_time_change(XdrReader& reader) {
  enum How : uint32_t { kKeep, kServerTime, kClientTime };
  const uint32_t how = reader.at_most(kClientTime);
  if (how == kKeep) return std::nullopt;
  return how == kServerTime ? file::AttributeChanges::kNow : read_time(reader);
}

}  // namespace

uint32_t status_code(Status status) {
  switch (status) {
    case Status::ok:
      return 0;
    case Status::not_permitted:
      return 1;
    case Status::not_found:
      return 2;
    case Status::access_denied:
    case Status::share_denied:
      return 13;
    case Status::exists:
      return 17;
    case Status::cross_device:
      return 18;
    case Status::not_directory:
      return 20;
    case Status::is_directory:
      return 21;
    case Status::invalid:
      return 22;
    case Status::file_too_large:
      return 27;
    case Status::no_space:
    case Status::xattr_too_large:
      return 28;
    case Status::read_only:
      return 30;
    case Status::too_many_links:
      return 31;
    case Status::name_too_long:
      return 63;
    case Status::not_empty:
      return 66;
    case Status::quota_exceeded:
      return 69;
    case Status::stale:
      return 70;
    case Status::changed:
      return 10'002;  // NOT_SYNC
    case Status::unsupported:
      return 10'004;
    case Status::unavailable:
    case Status::exports_changed:
      return 10'008;  // JUKEBOX: the client tries again
    default:
      return 5;  // IO
  }
}

WriteArguments read_write_arguments(XdrReader& reader) {
  WriteArguments arguments{.handle = reader.opaque(kMaxHandleBytes), .offset = reader.u64(), .count = reader.u32()};
  arguments.unstable = reader.at_most(kFileSync) == kUnstable;
  arguments.data_bytes = reader.at_most(kMaxTransferBytes);
  return arguments;
}

uint32_t reply_bytes_of(const CallHead& head, std::string_view arguments) {
  if (head.program != kNfsProgram) return 0;
  if (head.procedure == kReadDir || head.procedure == kReadDirPlus) return kMaxListingBytes;
  if (head.procedure != kRead) return 0;
  XdrReader reader(arguments);
  (void)reader.opaque(kMaxHandleBytes);
  (void)reader.u64();
  return std::min(reader.u32(), kMaxTransferBytes);
}

int64_t read_time(XdrReader& reader) {
  const int64_t seconds = reader.u32();
  return seconds * kSecondNs + reader.at_most(kSecondNs - 1);
}

file::AttributeChanges read_attribute_changes(XdrReader& reader) {
  file::AttributeChanges changes;
  for (std::optional<uint32_t>* field : {&changes.mode, &changes.uid, &changes.gid}) {
    if (reader.flag()) *field = reader.u32();
  }
  if (reader.flag()) changes.size = reader.u64();
  changes.atime = read_time_change(reader);
  changes.mtime = read_time_change(reader);
  return changes;
}

void write_attributes(XdrWriter& out, Id128 file_system, file::Node node, const file::Attributes& attributes) {
  out.u32(std::to_underlying(attributes.type)).u32(attributes.mode).u32(attributes.links);
  out.u32(attributes.uid).u32(attributes.gid).u64(attributes.size).u64(attributes.allocated);
  out.u32(attributes.device_major).u32(attributes.device_minor);
  out.u64(std::bit_cast<std::array<uint64_t, 2>>(file_system)[0]).u64(node.visible_id());
  for (const int64_t time : {attributes.atime, attributes.mtime, attributes.ctime}) write_time(out, time);
}

void write_attributes_if_known(XdrWriter& out, Id128 file_system, file::Node node,
                               const std::optional<file::Attributes>& attributes) {
  out.flag(attributes.has_value());
  if (attributes) write_attributes(out, file_system, node, *attributes);
}

void write_transition(XdrWriter& out, Id128 file_system, file::Node node, const file::Transition& transition) {
  out.flag(transition.before.has_value());
  if (transition.before) {
    out.u64(transition.before->size);
    write_time(out, transition.before->mtime);
    write_time(out, transition.before->ctime);
  }
  write_attributes_if_known(out, file_system, node, transition.after);
}

}  // namespace cairn::nfs::v3
