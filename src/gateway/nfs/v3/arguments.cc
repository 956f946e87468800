#include "gateway/nfs/v3/arguments.h"

#include <algorithm>
#include <utility>

#include "gateway/nfs/v3/wire.h"

namespace cairn::nfs::v3 {
namespace {

namespace op = file::op;
using file::FileType;

op::Create read_create(XdrReader& reader) {
  enum How : uint32_t { kUnchecked, kGuarded, kExclusive };
  op::Create create{.name = read_name(reader)};
  const uint32_t how = reader.at_most(kExclusive);
  if (how == kExclusive) {
    create.verifier = std::max<uint64_t>(reader.u64(), 1);
  } else {
    create.initial = read_attribute_changes(reader);
    create.reuse = how == kUnchecked;
  }
  return create;
}

op::Create read_special_file(XdrReader& reader) {
  op::Create create{.name = read_name(reader),
                    .type = static_cast<FileType>(reader.at_most(std::to_underlying(FileType::fifo)))};
  const bool is_device = create.type == FileType::block_device || create.type == FileType::character_device;
  if (!is_device && create.type != FileType::socket && create.type != FileType::fifo) {
    create.type = FileType::none;  // which the file system refuses
    return create;
  }
  create.initial = read_attribute_changes(reader);
  if (is_device) {
    create.device_major = reader.u32();
    create.device_minor = reader.u32();
  }
  return create;
}

void read_listing(XdrReader& reader, bool plus, Arguments& out) {
  // With a short name. Entries that don't fit are read in vain.
  const uint32_t entry_bytes = plus ? 168 : 32;
  op::ReadDirectory listing{.cookie = reader.u64(), .with_attributes = plus};
  (void)reader.u64();            // Cookies stay valid, so they need no verifier.
  if (plus) (void)reader.u32();  // a hint about the bytes of names alone
  out.count = std::min(reader.u32(), kMaxListingBytes);
  listing.max_entries = out.count / entry_bytes;
  out.operation = listing;
}

// Empty: the procedure only reads.
std::optional<file::Operation> read_change(uint32_t procedure, XdrReader& reader, Arguments& out) {
  switch (procedure) {
    case kSetAttr: {
      op::SetAttributes change{.changes = read_attribute_changes(reader)};
      if (reader.flag()) change.if_ctime = read_time(reader);
      return change;
    }
    case kCreate:
      return read_create(reader);
    case kMkdir:
      return op::Create{read_name(reader), FileType::directory, read_attribute_changes(reader)};
    case kSymlink:
      return op::Create{.name = read_name(reader),
                        .type = FileType::symlink,
                        .initial = read_attribute_changes(reader),
                        .target = read_name(reader)};
    case kMknod:
      return read_special_file(reader);
    case kRemove:
    case kRmdir:
      return op::Remove{read_name(reader), procedure == kRmdir};
    case kRename: {
      std::string name = read_name(reader);
      out.other_handle = reader.opaque(kMaxHandleBytes);
      return op::Rename{.name = std::move(name), .to_name = read_name(reader)};
    }
    case kLink:
      out.other_handle = std::exchange(out.handle, reader.opaque(kMaxHandleBytes));
      return op::Link{.name = read_name(reader)};
    default:
      return std::nullopt;
  }
}

// The others need only the file's attributes.
void read_query(uint32_t procedure, XdrReader& reader, Arguments& out) {
  if (procedure == kLookup) out.operation = op::Lookup{read_name(reader)};
  if (procedure == kReadLink) out.operation = op::ReadLink();
  if (procedure == kFsStat) out.operation = op::Describe();
  if (procedure == kReadDir || procedure == kReadDirPlus) read_listing(reader, procedure == kReadDirPlus, out);
  if (procedure == kAccess) out.count = reader.u32();
  if (procedure == kRead || procedure == kCommit) {
    out.offset = reader.u64();
    out.count = std::min(reader.u32(), kMaxTransferBytes);
  }
}

}  // namespace

std::optional<Arguments> read_arguments(uint32_t procedure, std::string_view bytes) {
  XdrReader reader(bytes);
  Arguments out;
  if (procedure == kWrite) {
    const WriteArguments write = read_write_arguments(reader);
    if (write.count > write.data_bytes) return std::nullopt;
    out = {.handle = write.handle,
           .changes = true,
           .offset = write.offset,
           .count = write.count,
           .data_bytes = write.data_bytes,
           .unstable = write.unstable};
  } else {
    out.handle = reader.opaque(kMaxHandleBytes);
    std::optional<file::Operation> change = read_change(procedure, reader, out);
    out.changes = change.has_value();
    if (change) out.operation = *std::move(change);
    if (!out.changes) read_query(procedure, reader, out);
  }
  return reader.ok() ? std::optional(std::move(out)) : std::nullopt;
}

}  // namespace cairn::nfs::v3
