#include "backup/files/access.h"

#include <fmt/format.h>

#include <cstring>
#include <vector>

#include "backup/files/format.h"
#include "client/losses.h"
#include "control/pools.h"
#include "mem/copy.h"
#include "reactor/parallel.h"

namespace cairn::backup::files {
namespace {

control::PoolId pool_id_of(const client::Client& client, Id128 file_system) {
  const control::GroupEntry* group = client.map().find_group(client.group_of_key(file_system));
  return group == nullptr ? control::PoolId() : group->pool;
}

}  // namespace

uint64_t FileAccess::last_loss() const {
  return client::last_loss(client_.client(), pool_id_of(client_.client(), id_));
}

std::string FileAccess::pool() const {
  return std::string(control::name_of(client_.client().map(), pool_id_of(client_.client(), id_)));
}

// A restore changes only new files, which no SMB client has cached, so Config::smb_only need not stop it.
file::Request FileAccess::request(file::Node node, file::Operation operation) const {
  return {.file_system = id_,
          .node = node,
          .caller = {.smb = true},
          .exports_revision = revision_,
          .operation = std::move(operation)};
}

Result<void> FileAccess::check(file::Status status) {
  using file::Status;
  if (context_.cancel.cancelled()) return Error(context_.cancel.reason());
  const auto failed = [&](Errc code, std::string_view cause) {
    return Error(code, fmt::format("file system '{}': {}", name_, cause));
  };
  switch (status) {
    case Status::ok:
      return {};
    case Status::not_found:
    case Status::stale:
      return failed(Errc::not_found, "it, or a file that the job uses, has been removed");
    case Status::exists:
      return failed(Errc::already_exists, "the name exists already; choose another one");
    case Status::quota_exceeded:
      return failed(Errc::no_space, "the files exceed its quota; raise it with 'cairn fs quota'");
    case Status::no_space:
      return failed(Errc::no_space, "the pool is full; delete data or add a device");
    case Status::unavailable:
      return failed(Errc::unavailable, "it does not respond; see 'cairn health'");
    case Status::locked:
      return failed(Errc::condition_failed, "the snapshot is held as the base of a backup");
    case Status::exports_changed:
      fenced_ = true;
      return failed(Errc::busy, "another node or request has changed it; try again");
    case Status::too_many_links:
      return failed(Errc::too_large,
                    fmt::format("it has reached the limit of {} snapshots; remove some", file::kMaxSnapshots));
    case Status::io_error:
      return failed(Errc::io_error, "data is unreadable; see 'cairn check lost'");
    default:
      return failed(Errc::invalid_argument, std::strerror(file::errno_of(status)));
  }
}

Task<Result<file::Reply>> FileAccess::ask(file::Node node, file::Operation operation) {
  file::Reply reply = co_await client_.call(request(node, std::move(operation)), context_);
  CO_TRY(check(reply.status));
  co_return reply;
}

Task<Result<void>> FileAccess::apply(file::Node node, file::Operation operation) {
  co_return check((co_await client_.call(request(node, std::move(operation)), context_)).status);
}

Task<Result<file::Config>> FileAccess::describe() {
  file::Reply reply = co_await client_.call({.file_system = id_, .operation = file::op::Describe()}, context_);
  CO_TRY(check(reply.status));
  co_return *std::move(reply.config);
}

Task<Result<std::optional<file::Node>>> FileAccess::find(file::Node directory, std::string name) {
  const file::Reply reply = co_await client_.call(request(directory, file::op::Lookup{std::move(name)}), context_);
  if (reply.status == file::Status::not_found) co_return std::optional<file::Node>();
  CO_TRY(check(reply.status));
  co_return std::optional(reply.node);
}

Task<Result<file::Reply>> FileAccess::find_or_create(file::Node directory, file::op::Create wanted) {
  Result<file::Reply> created = co_await ask(directory, wanted);
  if (created.code() != Errc::already_exists) co_return created;
  co_return co_await ask(directory, file::op::Lookup{std::move(wanted.name)});
}

Task<Result<void>> FileAccess::remove_tree(file::Node parent, std::string name) {
  struct Level {
    file::Node parent{};
    std::string name{};
    file::Node node{};
    uint64_t cookie = 0;
  };
  CO_TRY(const auto top, co_await find(parent, name));
  std::vector<Level> stack;
  if (top) stack.push_back({parent, std::move(name), *top});
  while (!stack.empty()) {
    const Level level = stack.back();
    const file::op::ReadDirectory next{.cookie = level.cookie, .max_entries = kParallelRequests};
    CO_TRY(const file::Reply listing, co_await ask(level.node, next));
    if (listing.entries.empty()) {
      CO_TRY(co_await apply(level.parent, file::op::Remove{.name = level.name, .directory = true}));
      stack.pop_back();
      continue;
    }
    stack.back().cookie = listing.entries.back().cookie;
    std::vector<std::string> names;
    for (const file::DirectoryEntry& entry : listing.entries) {
      if (entry.type != file::FileType::directory) {
        names.push_back(entry.name);
      } else if (entry.name != "." && entry.name != "..") {
        stack.push_back({level.node, entry.name, entry.node});
      }
    }
    const auto remove = [&](size_t i) { return apply(level.node, file::op::Remove{names[i]}); };
    CO_TRY(co_await in_parallel(loop(), names.size(), remove, kParallelRequests));
  }
  co_return Result<void>();
}

Task<Result<void>> FileAccess::write_blocks(std::span<const Entry> blocks, WriteOptions options) {
  std::vector<Run> runs;
  const uint64_t piece_bytes = client_.client().background_piece_bytes();
  for (const Entry& block : blocks) {
    CO_TRY(const ParsedKey key, parse_key(block.key));
    const file::Node node = options.file.value_or(file::Node{key.inode});
    const size_t bytes = block.removed ? 0 : block.data.size();
    if (bytes > kBlockBytes || (bytes == 0 && !block.removed)) co_return malformed("block");
    const auto continues = [&](const Run& run) {
      if (run.file != node) return false;
      if (block.removed) return run.bytes == 0 && run.offset + run.blocks.size() * kBlockBytes == key.offset;
      return run.offset + run.bytes == key.offset && key.offset % piece_bytes != 0;
    };
    if (runs.empty() || !continues(runs.back())) runs.push_back({node, key.offset, 0, std::span(&block, size_t{0})});
    Run& run = runs.back();
    run.bytes += bytes;
    run.blocks = std::span(run.blocks.data(), run.blocks.size() + 1);
  }
  const auto write = [&](size_t i) { return write_run(runs[i], options.overwrites); };
  co_return co_await in_parallel(loop(), runs.size(), write, kParallelRequests);
}

Task<Result<void>> FileAccess::write_run(Run run, bool overwrites) {
  if (run.bytes > 0) {
    CO_TRY(co_await client_.client().await_turn(run.bytes, context_.cancel));
    CO_TRY(mem::BufChain data, co_await client_.pool().alloc_chain(run.bytes, mem::Purpose::client, context_.cancel));
    for (size_t i = 0; i < run.blocks.size(); ++i) {
      if (i > 0) co_await loop().yield();  // Clients share this reactor.
      const auto bytes = std::as_bytes(std::span(run.blocks[i].data));
      mem::copy_payload(client_.pool().copied(), data.slice(i * kBlockBytes, bytes.size()), bytes);
    }
    const file::Reply written = co_await client_.write(request(run.file), run.offset, std::move(data), context_);
    CO_TRY(check(written.status));
  }
  const uint64_t rest = run.blocks.size() * kBlockBytes - run.bytes;
  if (!overwrites || rest == 0) co_return Result<void>();
  const file::Reply punched = co_await client_.punch_hole(request(run.file), run.offset + run.bytes, rest, context_);
  // The data of a removed file is already gone.
  co_return check(punched.status == file::Status::stale ? file::Status::ok : punched.status);
}

}  // namespace cairn::backup::files
