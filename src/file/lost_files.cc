#include "file/lost_files.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "client/losses.h"
#include "client/outages.h"
#include "file/catalog_key.h"
#include "file/chunk_versions.h"
#include "file/leader/keys.h"
#include "file/leader/lost_mappings.h"
#include "file/leader/records.h"
#include "file/operations/operations.h"
#include "kv/prefix_store.h"
#include "reactor/scope.h"

namespace cairn::file {
namespace {

constexpr size_t kChunkProbesAtOnce = 32;

bool is_earlier_value(const kv::KeyValue& record) { return record.key.front() == keys::kHistory; }

// The file in the first snapshot that has the record, or the live one. None: that snapshot has been removed.
std::optional<Node> owner_of(const kv::KeyValue& record, const std::vector<Snapshot>& snapshots) {
  const uint64_t inode = keys::number_at<8>(keys::live_key(record.key), 1);
  if (!is_earlier_value(record)) return Node{inode};
  const auto first =
      std::ranges::find_if(snapshots, [&](const Snapshot& one) { return snapshot_has(one.number, record); });
  return first == snapshots.end() ? std::nullopt : std::optional(Node{inode, first->number});
}

// A scan can take hours, in which the data of removed snapshots and file systems is deleted.
Task<Result<std::vector<Snapshot>>> current_snapshots(FileClient* files, Id128 id, CancelToken cancel) {
  Reply reply = co_await files->call({.file_system = id, .operation = op::Describe()}, {.cancel = cancel});
  if (!reply.ok()) co_return Error(reply.status == Status::stale ? Errc::not_found : Errc::unavailable);
  co_return std::move(reply.config->snapshots);
}

// A record that changes when a snapshot is removed. The settings are the fallback, as they also change with each mount.
Task<Result<LostFileReport::Record>> record_of_snapshots(client::Client* client, Id128 id, CancelToken cancel) {
  LostFileReport::Record record{.group = client->group_of_key(id),
                                .key = keys::prefix(id).append(keys::kSnapshotsChange)};
  CO_TRY(auto value, co_await client->kv_get(record.group, record.key, {.cancel = cancel}));
  if (!value) {
    record.key = keys::prefix(id).append(keys::kSettings);
    CO_TRY(value, co_await client->kv_get(record.group, record.key, {.cancel = cancel}));
  }
  record.value = std::move(value).value_or("");
  co_return record;
}

}  // namespace

LostFiles::LostFiles(FileClient& files, std::set<engine::GroupId> unavailable,
                     const std::set<engine::ChunkId>& suspects)
    : files_(files), unavailable_(std::move(unavailable)) {
  for (const engine::ChunkId& chunk : suspects) suspects_.insert(without_version(chunk));
}

Task<Result<LostFileReport>> LostFiles::find(CancelToken cancel) {
  cancel_ = cancel;
  CO_TRY(auto all, co_await Catalog(files_, Catalog::Staged::visible).list({.cancel = cancel_}));
  for (FileSystem& file_system : all) {
    current_ = std::move(file_system);
    const uint64_t lost_before = report_.lost;
    const size_t records_before = report_.records.size();
    Result<void> checked = Errc::unavailable;
    if (current_.available) checked = co_await check_file_system();
    if (cancel_.cancelled()) co_return Error(cancel_.reason());
    if (checked) continue;
    if (only_permanent_) {
      report_.lost = lost_before;
      report_.records.resize(records_before);
      CO_TRY(co_await note_if_file_system_lost(checked.code()));
      continue;
    }
    LOG(warn, "file system {} can't be checked: {}", current_.config.name, checked.error().to_string());
    report_.unchecked.push_back(current_.config.name);
  }
  co_return std::move(report_);
}

Task<Result<LostFileReport>> LostFiles::find_in(FileSystem file_system, Window window, CancelToken cancel) {
  cancel_ = cancel;
  window_ = window;
  current_ = std::move(file_system);
  CO_TRY(co_await check_file_system());
  co_return std::move(report_);
}

Task<Result<LostFileReport>> LostFiles::find_users(CancelToken cancel) {
  finds_users_ = true;
  window_.limit = UINT64_MAX;
  return find(cancel);
}

Task<Result<LostFileReport>> LostFiles::find_permanent(uint64_t limit, CancelToken cancel) {
  only_permanent_ = true;
  window_.limit = limit;
  return find(cancel);
}

Task<Result<void>> LostFiles::note_if_file_system_lost(Errc outcome) {
  const std::string& name = current_.config.name;
  if (!current_.available || outcome == Errc::not_found) {
    Catalog catalog(files_, Catalog::Staged::visible);
    outcome = (co_await catalog.find(name, {.cancel = cancel_})).code();
  }
  if (outcome == Errc::ok) {  // It is back, or its name has been reused.
    report_.has_unavailable = true;
    co_return Result<void>{};
  }
  const engine::GroupId system = files_.client().system_group();
  CO_TRY(const auto entry, co_await files_.client().kv_get(system, catalog_key(name), {.cancel = cancel_}));
  if (!entry) co_return Result<void>{};  // It has been removed meanwhile.
  if (!means_lost(outcome)) report_.has_unavailable = true;
  std::vector<std::string>& names = outcome == Errc::not_found ? report_.unchecked : report_.unreadable;
  if (names.size() < window_.limit) report_.records.push_back({system, catalog_key(name), *entry});
  names.push_back(name);
  co_return Result<void>{};
}

bool LostFiles::means_lost(Errc outcome) {
  if (outcome == Errc::ok) return false;
  if (!only_permanent_ || outcome == Errc::not_found || outcome == Errc::corrupt || outcome == Errc::io_error)
    return true;
  report_.has_unavailable = true;
  return false;
}

Task<Result<void>> LostFiles::check_file_system() {
  lost_.clear();
  counted_.clear();
  links_.clear();
  incomplete_.clear();
  if (!finds_users_ && client::last_loss(files_.client(), files_.client().group_of_key(current_.id)) != 0) {
    CO_TRY(co_await scan(keys::inode(0).front(), &LostFiles::check_inodes));
  }
  CO_TRY(co_await scan(keys::kMapping, &LostFiles::check_mappings));
  // No record leads from a file to its name. Each pass over all names finds at least one more level of each path.
  for (size_t known = 0; std::exchange(known, links_.size()) != links_.size();) {
    CO_TRY(co_await scan(keys::name(0, "").front(), &LostFiles::note_links));
  }
  if (only_permanent_ && !lost_.empty()) {
    std::set<uint32_t> named;
    for (const Finding& one : lost_) named.insert(one.node.snapshot);
    named.erase(0);
    // Before the list of snapshots, so that no removal goes unnoticed.
    CO_TRY(auto record, co_await record_of_snapshots(&files_.client(), current_.id, cancel_));
    CO_TRY(const auto snapshots, co_await current_snapshots(&files_, current_.id, cancel_));
    if (!named.empty()) {
      for (const Snapshot& snapshot : snapshots) named.erase(snapshot.number);
      if (!named.empty()) record.value.clear();  // One was removed during the scan, which must be repeated.
      report_.records.push_back(std::move(record));
    }
  }
  report_.files += current_.usage.files;
  for (const Finding& one : lost_)
    report_.names.push_back({current_.config.name, path_of(one.node), one.node, one.chunk, one.offset});
  co_return Result<void>{};
}

Task<Result<kv::ScanResult>> LostFiles::read_page(std::string begin, std::string end) {
  if (cancel_.cancelled()) co_return Error(cancel_.reason());
  client::Client& client = files_.client();
  const std::string prefix = keys::prefix(current_.id);
  CO_TRY(auto page, co_await client.kv_scan(client.group_of_key(current_.id),
                                            {.begin = prefix + begin, .end = prefix + end}, {.cancel = cancel_}));
  for (kv::KeyValue& item : page.items) item.key.erase(0, prefix.size());
  co_return page;
}

Task<Result<void>> LostFiles::scan(char kind, Visit visit) {
  for (std::string begin : {std::string{kind}, std::string{keys::kHistory, kind}}) {
    const std::string end = kv::prefix_end(begin);
    for (bool more = true; more;) {
      CO_TRY(const auto page, co_await read_page(begin, end));
      more = page.more;
      if (more) begin = page.items.back().key + '\0';
      CO_TRY(co_await (this->*visit)(page.items));
      co_await files_.loop().yield();
    }
  }
  co_return Result<void>{};
}

void LostFiles::note_lost(const kv::KeyValue& record, Node node, engine::ChunkId chunk, uint64_t offset) {
  if (++report_.lost <= window_.skip || report_.lost - window_.skip > window_.limit) return;
  lost_.push_back({.node = node, .chunk = chunk, .offset = offset});
  links_.try_emplace(node);
  if (!only_permanent_) return;
  report_.records.push_back(
      {files_.client().group_of_key(current_.id), keys::prefix(current_.id) + record.key, record.value});
}

Task<Result<void>> LostFiles::check_inodes(const Page& page) {
  for (const kv::KeyValue& record : page) {
    CO_TRY(const Inode inode, unseal_record<Inode>(record.value));
    const std::optional<Node> node = owner_of(record, current_.config.snapshots);
    if (!node || inode.chunks == 0 || inode.attributes.links == 0) continue;
    CO_TRY(bool lost, co_await has_lost_mappings(std::bind_front(&LostFiles::read_page, this), *node));
    if (lost && node->snapshot != 0) {
      CO_TRY(const auto snapshots, co_await current_snapshots(&files_, current_.id, cancel_));
      const std::optional<Node> owner = owner_of(record, snapshots);
      if (!owner) continue;
      if (owner->snapshot != node->snapshot) {
        CO_TRY(lost, co_await has_lost_mappings(std::bind_front(&LostFiles::read_page, this), *owner));
      }
    }
    if (lost && incomplete_.insert(*node).second) note_lost(record, *node);
  }
  co_return Result<void>{};
}

Task<Result<void>> LostFiles::check_mappings(const Page& page) {
  std::vector<Probe> probes;
  for (const kv::KeyValue& record : page) {
    CO_TRY(const Mapping mapping, unseal_record<Mapping>(record.value));
    if (mapping.is_inline() || mapping.length == 0) continue;
    if (const auto node = owner_of(record, current_.config.snapshots); node && !incomplete_.contains(*node)) {
      probes.push_back({.record = &record, .node = *node, .chunk = mapping.chunk, .length = mapping.length});
    }
  }
  if (finds_users_) {
    for (const Probe& probe : probes) {
      const engine::ChunkId chunk = without_version(probe.chunk);
      const uint64_t index = keys::number_at<8>(keys::live_key(probe.record->key), keys::inode(0).size());
      if (suspects_.contains(chunk)) note_lost(*probe.record, probe.node, chunk, index * engine::kChunkBytes);
    }
    co_return Result<void>{};
  }
  Scope reads(files_.loop());
  for (Probe& probe : probes) {
    reads.spawn(&LostFiles::check_chunk, this, &probe);
    if (reads.running() == kChunkProbesAtOnce) co_await reads.join();
  }
  co_await reads.join();
  for (const Probe& probe : probes) {
    if (!probe.lost || counted_.contains(probe.node)) continue;
    CO_TRY(const bool in_use, co_await is_in_use(probe));
    if (!in_use) continue;
    std::erase_if(counted_, [&](Node node) { return node.inode != probe.node.inode; });
    counted_.insert(probe.node);
    note_lost(*probe.record, probe.node);
  }
  co_return Result<void>{};
}

Task<void> LostFiles::check_chunk(Probe* probe) {
  const engine::GroupId group = files_.client().group_of_chunk(probe->chunk);
  if (unavailable_.contains(group)) {
    probe->lost = means_lost(Errc::unavailable);
    co_return;
  }
  const auto read = co_await files_.client().chunk_read(probe->chunk, 0, 0, {.cancel = cancel_});
  if (client::is_unreachable(read.code())) unavailable_.insert(group);
  probe->lost = means_lost(read.code());
  if (!read || !suspects_.contains(without_version(probe->chunk))) co_return;
  for (uint32_t offset = 0; offset < probe->length; offset += engine::kUnitBytes) {
    const uint32_t length = std::min(engine::kUnitBytes, probe->length - offset);
    const auto bytes = co_await files_.client().chunk_read(probe->chunk, offset, length, {.cancel = cancel_});
    probe->lost = means_lost(bytes.code());
    if (!bytes) co_return;
  }
}

Task<Result<std::optional<std::string>>> LostFiles::get(const std::string& key) {
  return files_.client().kv_get(files_.client().group_of_key(current_.id), keys::prefix(current_.id) + key,
                                {.cancel = cancel_});
}

Task<Result<bool>> LostFiles::is_in_use(const Probe& probe) {
  CO_TRY(const auto now, co_await get(probe.record->key));
  if (now != probe.record->value) co_return false;
  if (probe.node.snapshot != 0) {
    CO_TRY(const auto snapshots, co_await current_snapshots(&files_, current_.id, cancel_));
    co_return owner_of(*probe.record, snapshots).has_value();
  }
  CO_TRY(const auto bytes, co_await get(keys::inode(probe.node.inode)));
  if (!bytes) co_return false;
  CO_TRY(const Inode inode, unseal_record<Inode>(*bytes));
  co_return inode.attributes.links > 0 && keys::number_at<8>(probe.record->key, keys::inode(0).size()) < inode.cut;
}

Task<Result<void>> LostFiles::note_links(const Page& page) {
  for (const kv::KeyValue& record : page) {
    CO_TRY(const Name name, unseal_record<Name>(record.value));
    const std::string_view key = keys::live_key(record.key);
    for (auto at = links_.lower_bound({name.inode, 0}); at != links_.end() && at->first.inode == name.inode; ++at) {
      auto& [node, link] = *at;
      if (link.directory != 0 || !snapshot_has(node.snapshot, record)) continue;
      link = {keys::number_at<8>(key, 1), std::string(key.substr(keys::name(0, "").size()))};
      if (link.directory != kRootInode) links_.try_emplace({link.directory, node.snapshot});
      if (!only_permanent_ || node.snapshot != 0) continue;
      // A rename of the file or of a directory above it outdates the path.
      report_.records.push_back(
          {files_.client().group_of_key(current_.id), keys::prefix(current_.id) + record.key, record.value});
    }
  }
  co_return Result<void>{};
}

std::string LostFiles::path_of(Node node) const {
  std::string path;
  // A rename during the scan can hide a name, or make a cycle.
  for (size_t depth = 0; node.inode != kRootInode; ++depth) {
    const Link& link = links_.at(node);
    if (link.directory == 0 || depth > kMaxDirectoryDepth)
      return fmt::format("(inode {}){}", Node{node.inode}.visible_id(), path);
    path.insert(0, "/" + link.name);
    node.inode = link.directory;
  }
  if (node.snapshot == 0) return path;
  const auto snapshot = std::ranges::find(current_.config.snapshots, node.snapshot, &Snapshot::number);
  return fmt::format("/{}/{}{}", kSnapshotsName, snapshot->name, path);
}

}  // namespace cairn::file
