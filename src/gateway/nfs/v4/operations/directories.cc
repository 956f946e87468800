// Operations on the names in directories.
#include <algorithm>
#include <utility>

#include "file/catalog.h"
#include "file/exports.h"
#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {
namespace {

namespace op = file::op;

// 1 and 2 are reserved. The file system gives them to "." and "..", which NFSv4 doesn't list.
constexpr uint64_t kLastReservedCookie = 2;

// Writes a listing's entries until it is full.
class Listing {
 public:
  Listing(Compound& compound, const args::ReadDirectory& wanted)
      : compound_(compound), out_(compound.out), wanted_(wanted), begin_(out_.size()) {
    out_.u64(0);  // the verifier
  }

  // False: it doesn't fit. Errors: `problem`, if the attributes are missing and that can't be said of this entry alone.
  Outcome<bool> add(uint64_t cookie, std::string_view name, const Target& file, const file::Usage& usage,
                    Code problem) {
    const size_t before = out_.size();
    out_.flag(true).u64(cookie).opaque(name);
    if (file.attributes) {
      write_attributes(out_, wanted_.wanted, compound_.source_of(file, usage));
    } else if (!write_attribute_error(out_, wanted_.wanted, problem)) {
      if (wanted_.wanted.any()) return problem;
      out_.u32(0).u32(0);
    }
    full_ = !has_room_to_end();
    if (full_) out_.truncate(before);
    empty_ &= full_;
    return !full_;
  }

  Done end(bool more_entries) {
    if (!has_room_to_end() || (empty_ && full_)) return Code::toosmall;
    out_.flag(false).flag(!more_entries && !full_);
    return {};
  }
  bool is_empty() const { return empty_ && !full_; }

 private:
  bool has_room_to_end() const { return out_.size() - begin_ + 2 * sizeof(uint32_t) <= wanted_.max_bytes; }

  Compound& compound_;
  XdrWriter& out_;
  const args::ReadDirectory& wanted_;
  const size_t begin_;
  bool empty_ = true;
  bool full_ = false;
};

uint64_t cookie_of(const file::FileSystem& file_system) {
  return (hash_of(file_system.config.name) >> 2) + kLastReservedCookie + 1;
}

// Only those that the client may mount.
Task<Done> list_file_systems(Compound& compound, const args::ReadDirectory& operation) {
  auto all = co_await file::Catalog(compound.shared.files).list(compound.context());
  if (!all) co_return code_of(file::status_of(all.error()));
  std::ranges::sort(*all, {}, &cookie_of);
  Listing listing(compound, operation);
  for (const file::FileSystem& one : *all) {
    if (cookie_of(one) <= operation.cookie || file::find_export(one.config.exports, compound.call.peer) == nullptr)
      continue;
    Done loaded = co_await compound.enter(one.id, {});
    if (loaded) loaded = co_await compound.load_attributes();
    const Target root = *std::exchange(compound.current, Target());
    if (loaded.code() == Code::access || loaded.code() == Code::stale) continue;
    CO_TRY(loaded);
    CO_TRY(const bool fits, listing.add(cookie_of(one), one.config.name, root, one.usage, Code::ok));
    if (!fits) break;
  }
  co_return listing.end(false);
}

// Errors: nofilehandle, xdev.
Outcome<file::Node> saved_node(const Compound& compound) {
  if (!compound.saved || !compound.current) return Code::nofilehandle;
  if (compound.saved->grant.file_system != compound.current->grant.file_system) return Code::xdev;
  return compound.saved->node;
}

}  // namespace

Task<Done> perform(Compound& compound, const args::ReadDirectory& operation) {
  CO_TRY(const Target* directory, compound.target());
  CO_TRY(check_readable(operation.wanted));
  if (operation.cookie != 0 && operation.cookie <= kLastReservedCookie) co_return Code::bad_cookie;
  if (directory->is_pseudo_root()) co_return co_await list_file_systems(compound, operation);
  file::Usage usage;
  if (needs_usage(operation.wanted)) {
    CO_TRY(const file::Reply described, co_await compound.require(op::Describe()));
    usage = described.usage;
  }
  // With a short name. Entries that don't fit are read in vain.
  const auto entry_bytes = static_cast<uint32_t>(32 + 8 * operation.wanted.count());
  op::ReadDirectory page{std::max(operation.cookie, kLastReservedCookie), operation.max_bytes / entry_bytes,
                         operation.wanted.any()};
  Listing listing(compound, operation);
  for (;;) {
    CO_TRY(const file::Reply reply, co_await compound.require(page));
    const bool has_attributes =
        page.with_attributes && directory->grant.caller.may(file::kMayExecute, *reply.file.after);
    Target file{directory->grant};
    for (const file::DirectoryEntry& entry : reply.entries) {
      page.cookie = entry.cookie;
      if (has_attributes && !entry.attributes) continue;  // It has been removed meanwhile.
      file.node = entry.node;
      file.attributes = entry.attributes;
      CO_TRY(const bool fits, listing.add(entry.cookie, entry.name, file, usage, Code::access));
      if (!fits) break;
    }
    if (!listing.is_empty() || !reply.more_entries) co_return listing.end(reply.more_entries);
  }
}

Task<Done> perform(Compound& compound, const args::Create& operation) {
  using file::FileType;
  CO_TRY(Target * directory, co_await compound.target_to_change());
  if (operation.type < std::to_underlying(FileType::directory) || operation.type > std::to_underlying(FileType::fifo))
    co_return Code::badtype;
  op::Create create{.type = static_cast<FileType>(operation.type),
                    .device_major = operation.device_major,
                    .device_minor = operation.device_minor,
                    .target = std::string(operation.target)};
  CO_TRY(create.name, entry_name(operation.name));
  CO_TRY(create.initial, read_changes(operation.attributes, compound.arguments.minor_version));
  CO_TRY(const file::Reply reply, co_await compound.require(std::move(create)));
  write_change(compound.out, reply.directory);
  write_bitmap(compound.out, operation.attributes.mask ^ only_size(operation.attributes.mask));
  compound.current = Target{std::move(directory->grant), reply.node, reply.file.after};
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Link& operation) {
  CO_TRY(const file::Node file, saved_node(compound));
  CO_TRY(co_await compound.target_to_change());
  CO_TRY(std::string name, entry_name(operation.name));
  const Outcome<file::Reply> reply = co_await compound.require(op::Link{file, std::move(name)});
  if (!reply) co_return reply.error() == Code::perm ? Code::isdir : reply.error();
  write_change(compound.out, reply->directory);
  compound.saved->attributes = reply->file.after;
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Remove& operation) {
  CO_TRY(co_await compound.target_to_change());
  CO_TRY(const std::string name, entry_name(operation.name));
  Outcome<file::Reply> reply = co_await compound.require(op::Remove{name, false});
  if (reply.code() == Code::isdir) reply = co_await compound.require(op::Remove{name, true}, compound.id_of_step(1));
  if (!reply) co_return reply.error();
  write_change(compound.out, reply->directory);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Rename& operation) {
  CO_TRY(const file::Node from, saved_node(compound));
  CO_TRY(Target * target, co_await compound.target_to_change());
  op::Rename rename{.to_directory = target->node};
  CO_TRY(rename.name, entry_name(operation.name));
  CO_TRY(rename.to_name, entry_name(operation.to_name));
  target->node = from;
  const Outcome<file::Reply> reply = co_await compound.require(rename);
  target->node = rename.to_directory;
  if (!reply) co_return reply.error();
  write_change(compound.out, reply->directory);
  write_change(compound.out, reply->to_directory);
  co_return Done();
}

}  // namespace cairn::nfs::v4
