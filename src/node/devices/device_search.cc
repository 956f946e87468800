#include "node/devices/device_search.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/blocking_backoff.h"
#include "node/devices/concurrently.h"
#include "node/devices/device_file.h"
#include "node/devices/outdated_copies.h"
#include "node/directory/files.h"
#include "node/store/directory_recovery.h"

namespace cairn::node {

Task<DeviceSearch::Outcome> DeviceSearch::run() {
  for (const KnownDevice& known : setup_.directory.devices()) remembered_paths_.push_back(known.path);
  co_await examine(skip_hung(setup_.paths()));
  // A remembered path may belong to another program by now, so it is opened only if a device is still missing.
  if (wanted_except(candidates_).empty()) open_stores();
  if (!wanted_.empty()) {
    co_await examine(skip_hung(std::exchange(remembered_paths_, {})));
    open_stores();
  }
  // Without any device the node could serve nothing, so waiting costs nothing.
  while (!hung_.empty() && std::ranges::none_of(candidates_, &Candidate::is_chosen)) {
    co_await examine(wait_for_any_hung());
    open_stores();
  }
  Outcome outcome;
  outcome.obstacles.assign(hung_.begin(), hung_.end());
  outcome.missing = wanted_;
  for (Candidate& candidate : candidates_) {
    if (candidate.is_chosen) {
      outcome.devices.push_back(std::move(candidate.own));
      continue;
    }
    Error why = candidate.obstacle.value_or(unwanted_device(setup_, candidate.id()));
    outcome.has_corrupt_store |= !candidate.id().is_zero() && why.code() == Errc::corrupt;
    outcome.obstacles.emplace_back(candidate.path, std::move(why));
  }
  candidates_.clear();
  co_return outcome;
}

std::vector<std::string> DeviceSearch::skip_hung(std::vector<std::string> paths) {
  std::erase_if(
      paths, [this](const std::string& path) { return std::ranges::count(candidates_, path, &Candidate::path) > 0; });
  const StepResults results = DiskMonitors{*setup_.progress, setup_.hung_disks}.probe(paths);
  for (size_t i = 0; i < paths.size(); ++i) {
    hung_.erase(paths[i]);
    if (!results[i]) hung_.emplace(paths[i], results[i].error());
  }
  std::erase_if(paths, [this](const std::string& path) { return hung_.contains(path); });
  return paths;
}

std::vector<std::string> DeviceSearch::wait_for_any_hung() {
  std::vector<std::string> paths;
  paths.reserve(hung_.size());
  for (const auto& [path, why] : hung_) paths.push_back(path);
  setup_.progress->begin("probing devices", paths);
  const auto hangs = [this](const std::string& path) { return !setup_.hung_disks.check(path); };
  for (BlockingBackoff backoff({seconds(1)}, BlockingBackoff::kForever); std::ranges::all_of(paths, hangs);)
    backoff.wait();
  std::erase_if(paths, hangs);
  for (const std::string& path : paths) hung_.erase(path);
  return paths;
}

bool DeviceSearch::is_examined(const std::string& path) const {
  return std::ranges::any_of(candidates_, [&](const Candidate& one) { return engine::same_device(one.path, path); });
}

std::vector<control::DeviceEntry> DeviceSearch::wanted_except(std::span<const Candidate> seen) const {
  std::vector<control::DeviceEntry> left = wanted_;
  for (const Candidate& one : seen) {
    std::erase_if(left, [&](const control::DeviceEntry& entry) { return !one.obstacle && entry.id == one.id(); });
  }
  return left;
}

Task<void> DeviceSearch::examine(std::vector<std::string> paths) {
  const size_t first = candidates_.size();
  std::vector<std::string> new_paths;
  for (const std::string& path : paths) {
    if (!exists(path) || is_examined(path)) continue;
    candidates_.push_back({.path = path});
    new_paths.push_back(path);
  }
  const std::span<Candidate> added = std::span(candidates_).subspan(first);
  setup_.progress->begin("reading headers", std::move(new_paths));
  run_on_threads(added.size(), [&](size_t i) {
    if (auto disk = find_or_create_device(added[i].path, setup_.settings)) {
      added[i].own = std::make_unique<OwnDevice>(*std::move(disk), engine::DeviceInfo{});
    } else {
      added[i].obstacle = std::move(disk).error();
    }
  });
  StepResults results =
      co_await run_concurrently(setup_.reactor, added.size(), [&](size_t i) { return identify_and_report(&added[i]); });
  for (size_t i = 0; i < added.size(); ++i) {
    if (added[i].own != nullptr && added[i].id().is_zero()) {
      setup_.progress->begin("looking for a lost header", {added[i].path}, StartProgress::Announce::if_slow);
      co_await restore_lost_header(setup_, added[i].own->disk, wanted_except(std::span(candidates_).first(first + i)));
      results[i] = co_await identify_and_report(&added[i]);
    }
    if (!results[i]) added[i].obstacle = results[i].error();
  }
}

Task<Result<void>> DeviceSearch::identify_and_report(Candidate* candidate) const {
  Result<void> result;
  if (candidate->own != nullptr) result = co_await identify(candidate);
  setup_.progress->finish(candidate->path);
  co_return result;
}

Task<Result<void>> DeviceSearch::identify(Candidate* candidate) const {
  OwnDevice& own = *candidate->own;
  CO_TRY(const auto info, co_await recognise_device(setup_, own.disk));
  if (info) own.info = *info;
  const Id128 id = candidate->id();
  if (std::ranges::count(wanted_, id, &control::DeviceEntry::id) == 0) co_return unwanted_device(setup_, id);
  co_return co_await check_not_outdated(setup_, own.disk, own.info, stored_journal_position(setup_.directory, id));
}

void DeviceSearch::open_stores() {
  std::vector<std::string> paths;
  for (const Candidate& candidate : candidates_) {
    if (!candidate.obstacle && !candidate.is_chosen) paths.push_back(candidate.path);
  }
  setup_.progress->begin("opening metadata stores", std::move(paths));
  run_on_threads(wanted_.size(), [this](size_t i) { choose_copy(wanted_[i]); });
  wanted_ = wanted_except(candidates_);
}

// Runs on a thread of its own. Of the candidates for other devices it reads only the path and the id.
void DeviceSearch::choose_copy(const control::DeviceEntry& entry) {
  bool is_found = false;
  for (size_t i = 0; i < candidates_.size(); ++i) {
    Candidate& candidate = candidates_[i];
    if (candidate.id() != entry.id) continue;
    // A spare copy, outdated or not, is no reason to refuse the start.
    if (is_found) candidate.obstacle = unwanted_device(setup_, entry.id);
    if (!candidate.obstacle) {
      OwnDevice& own = *candidate.own;
      Result<void> opened = open_store(setup_, own);
      if (opened) opened = check_not_superseded(i);
      if (opened) {
        is_found = candidate.is_chosen = true;
        own.first_shard = entry.first_shard;
        // A header has more shards than the map while the device is growing.
        own.info.geometry.shard_count = std::min(own.info.geometry.shard_count, entry.shards);
      } else {
        own.store.reset();
        candidate.obstacle = std::move(opened).error();
      }
    }
    setup_.progress->finish(candidate.path);
  }
}

// Fails if the node has since used a copy of the device that is at a later path.
Result<void> DeviceSearch::check_not_superseded(size_t index) const {
  const OwnDevice& device = *candidates_[index].own;
  if (!device.is_self_contained()) return {};
  const uint64_t used = device.store->found_record()->incarnation;
  if (used >= setup_.incarnation) return {};
  const auto compare = [&](const std::string& path, uint64_t other) -> Result<void> {
    // One that is ahead of the data directory has been used with another directory.
    if (other <= used || other > setup_.incarnation) return {};
    return Error(Errc::not_found, fmt::format("it is an outdated copy of {}", path));
  };
  for (const Candidate& later : std::span(candidates_).subspan(index + 1)) {
    if (later.id() != device.info.device || !later.own->info.has_store) continue;
    const auto record = DeviceStore::read_record(later.own->disk, later.id());
    if (record && *record) TRY(compare(later.path, (*record)->incarnation));
  }
  for (const std::string& path : remembered_paths_) {
    if (std::ranges::count(candidates_, path, &Candidate::path) > 0 || !setup_.hung_disks.probe(path)) continue;
    if (!is_examined(path)) TRY(compare(path, last_incarnation_at(path, device.info.device)));
  }
  return {};
}

}  // namespace cairn::node
