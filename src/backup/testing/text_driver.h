// TextDriver: sources whose whole content is one short text, for tests of the manager.
//
// Fault model: snapshots of one source can fail; captures and restores can be slow; restores can fail halfway;
// staged copies can be lost; publishing can fail.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "backup/driver.h"
#include "backup/files/format.h"
#include "backup/volumes/volume_format.h"
#include "base/units.h"

namespace cairn::backup {

struct TextDriver final : Driver {
  struct Item {
    Id128 id{};
    std::string text{};
    std::vector<Snapshot> snapshots{};
    std::set<std::string> held{};  // by the only remote
    bool broken = false;
    std::string identity_suffix{};
  };

  TextDriver(Loop& on, const WallClock& clock) : loop(on), wall(clock) {}
  void add(const std::string& name, const std::string& text) { items[name] = {Id128::random(loop.rng()), text}; }

  Task<Result<std::vector<Source>>> list(CancelToken /*cancel*/) override {
    std::vector<Source> sources;
    sources.reserve(items.size());
    for (const auto& [name, item] : items) sources.push_back({.kind = kind, .id = item.id, .name = name});
    co_return sources;
  }
  Task<Result<std::vector<Snapshot>>> snapshots(Source source, CancelToken /*cancel*/) override {
    co_return items.at(source.name).snapshots;
  }
  Task<Result<std::vector<Snapshot>>> snapshot(std::vector<Source> sources, std::string name, ResourceLabels labels,
                                               CancelToken /*cancel*/) override {
    std::vector<Snapshot> taken;
    if (snapshot_delay.ns != 0) CO_TRY(co_await loop.sleep(snapshot_delay));
    if (sources.size() > max_group) co_return Error(Errc::too_large);
    largest_group = std::max(largest_group, sources.size());
    for (const Source& source : sources) {
      Item& item = items.at(source.name);
      if (item.broken) co_return Error(Errc::io_error, "its device has failed");
      // The real configuration has no stored snapshots.
      if (kind == SourceKind::configuration) item.snapshots.clear();
      if (std::ranges::count(item.snapshots, name, &Snapshot::name) == 0) {
        if (item.snapshots.size() >= max_snapshots) co_return Error(Errc::too_large);
        item.snapshots.push_back(
            {name, std::to_string(frozen.size()) + item.identity_suffix, wall.unix_ns() + clock_error.ns, labels});
        frozen[item.snapshots.back().identity] = item.text;
      }
      taken.push_back(*std::ranges::find(item.snapshots, name, &Snapshot::name));
    }
    co_return taken;
  }
  Task<Result<void>> remove_snapshot(Source source, std::string name, CancelToken /*cancel*/) override {
    Item& item = items.at(source.name);
    if (item.held.contains(name)) co_return Error(Errc::condition_failed);
    std::erase_if(item.snapshots, [&](const Snapshot& one) { return one.name == name; });
    co_return Result<void>();
  }
  Task<Result<void>> hold(Source source, std::string /*holder*/, std::set<std::string> names,
                          CancelToken /*cancel*/) override {
    items.at(source.name).held = names;
    co_return Result<void>();
  }

  Task<Result<Captured>> capture(Source /*source*/, Snapshot snapshot, Upload upload, Work work) override {
    CO_TRY(co_await loop.sleep(delay, work.cancel));
    CO_TRY(co_await upload.tree->put("text", "", frozen.at(snapshot.identity)));
    if (omits_attributes) co_return Captured();
    co_return Captured{.attributes = kind == SourceKind::volume ? VolumeAttributes{.bytes = kMiB}.encode()
                                                                : files::encode_value(files::SavedSettings())};
  }
  Task<Result<std::set<std::string>>> pull_prerequisites(TreeReader* saved, CancelToken /*cancel*/) override {
    if (saved == nullptr) co_return std::set{items.at("configuration").text};
    const auto cursor = saved->scan({.with_data = true});
    CO_TRY(const auto entries, co_await cursor->next());
    co_return std::set<std::string>{entries.at(0).data};
  }
  Task<Result<void>> restore(Restore restore, Work work) override {
    if (staged.try_emplace(work.job).second) completed.erase(work.job);
    had_previous = restore.previous != nullptr;
    if (had_previous) {
      const auto base = restore.previous->tree->scan({.with_data = true});
      CO_TRY(co_await base->next());
    }
    CO_TRY(co_await loop.sleep(delay, work.cancel));
    if (restore_error != Errc::ok) co_return Error(restore_error);
    const auto cursor = restore.backup->tree->scan({.with_data = true});
    CO_TRY(const auto entries, co_await cursor->next());
    staged[work.job] = entries.at(0).data;
    completed[work.job] = restore.backup->info.id;
    co_return co_await loop.sleep(delay_after_restore, work.cancel);
  }
  Task<Result<std::string>> completed_backup(RestoreTarget /*target*/, Work work) override {
    co_return staged.contains(work.job) ? completed[work.job] : "";
  }
  Task<Result<bool>> has_lost_copy(RestoreTarget /*target*/, Work work) override {
    co_return !staged.contains(work.job);
  }
  Task<Result<void>> publish(RestoreTarget target, Work work) override {
    if (publish_error != Errc::ok) co_return Error(publish_error);
    if (loses_copy_at_publish) staged.erase(work.job);
    const bool is_complete = staged.contains(work.job) && !completed[work.job].empty();
    if (!is_complete && !items.contains(target.name)) co_return Error(Errc::condition_failed);
    if (const auto copy = staged.extract(work.job)) add(target.name, copy.mapped());
    co_return Result<void>();
  }
  Task<Result<void>> discard(RestoreTarget /*target*/, Work work) override {
    staged.erase(work.job);
    co_return Result<void>();
  }

  Loop& loop;
  const WallClock& wall;
  std::map<std::string, Item> items;
  std::map<std::string, std::string> frozen;  // by snapshot identity
  std::map<Id128, std::string> staged;        // by job
  std::map<Id128, std::string> completed;     // backup ids, by job
  SourceKind kind = SourceKind::volume;
  Duration delay;
  Duration snapshot_delay;
  Duration delay_after_restore;
  Errc publish_error = Errc::ok;
  Errc restore_error = Errc::ok;
  bool loses_copy_at_publish = false;
  bool had_previous = false;  // in the last restore
  bool omits_attributes = false;
  Duration clock_error{};
  size_t largest_group = 0;
  size_t max_group = SIZE_MAX;
  size_t max_snapshots = SIZE_MAX;
};

}  // namespace cairn::backup
