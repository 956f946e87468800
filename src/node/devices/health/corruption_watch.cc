#include "node/devices/health/corruption_watch.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/health_codes.h"
#include "cluster/survey.h"
#include "node/directory/files.h"
#include "node/store/directory_repair.h"
#include "node/store/header_check.h"

namespace cairn::node {
namespace {

using StoreDamage = kv::StoreScrubber::Damage;

std::string damaged_names(const StoreDamage& damage) {
  constexpr size_t kFilesToName = 3;
  std::vector<std::string_view> names;
  for (const auto& [name, pages] : damage) {
    if (names.size() < kFilesToName) names.push_back(name);
  }
  return fmt::format("{}{}", fmt::join(names, ", "), damage.size() > names.size() ? " and more" : "");
}

void add_to_report(kv::StoreScrubber& scrubber, const std::string& place, bool start, admin::ScrubReport& report) {
  if (start) scrubber.start_pass();
  const kv::StoreScrubber::Status status = scrubber.status();
  report.asked |= status.asked;
  report.metadata_bytes += status.checked_bytes;
  for (const auto& [name, damage] : status.damage) {
    report.damaged_pages += damage.pages();
    report.damaged_metadata.push_back(fmt::format("{}: {}", place, name));
  }
}

}  // namespace

void CorruptionWatch::start_directory_scrubber() {
  const std::string directory = node_.directory.path();
  NodeRecord last;
  (void)last.read_files(directory);
  auto check_files = [directory, copies = std::move(last.files)]() mutable {
    StoreDamage damage;
    for (const std::string_view file : NodeRecord::kFileNames) {
      const std::string name(file);
      const Result<std::string> content = read_small_file(fmt::format("{}/{}", directory, name));
      if (is_corrupt_file(name, content, copies[name])) {
        damage[name].unrepaired_pages = 1;
      } else if (content) {
        copies[name] = *content;
      }
    }
    return damage;
  };
  directory_scrubber_.emplace(node_.store, kv::StoreScrubber::Options{.interval = node_.settings.engine_scrub_interval,
                                                                      .check_more = std::move(check_files)});
}

void CorruptionWatch::acknowledge_repairs(const OwnDevice& device) {
  if (device.is_self_contained()) device.store->repairs_seen.acknowledged = device.store->files().repaired_pages();
  raise_alarms();
}

void CorruptionWatch::scrub(bool start, admin::ScrubReport& report) {
  add_to_report(*directory_scrubber_, "data directory", start, report);
  for (const auto& own : devices_.open()) {
    if (!own->is_self_contained()) continue;
    const std::string place = "device " + own->info.device.to_string().substr(0, 8);
    add_to_report(own->store->scrubber(), place, start, report);
    const uint64_t repaired = own->store->files().repaired_pages();
    report.repaired_pages += repaired;
    // As with fsck, one run fails for what was corrected, and the next one is clean.
    auto& seen = own->store->repairs_seen;
    if (start) seen.acknowledged = std::max(seen.acknowledged, seen.reported);
    if (report.asked || repaired == seen.acknowledged || map_.is_protected(own->info.device)) continue;
    seen.reported = repaired;
    report.damaged_metadata.push_back(fmt::format(
        "{}: {} pages were corrupt, and are repaired; the device may be failing", place, repaired - seen.acknowledged));
  }
  raise_alarms();  // health must not lag behind the scrub's result
}

std::optional<Alarm> CorruptionWatch::alarm_of(const OwnDevice& device) const {
  if (!device.is_self_contained()) return std::nullopt;
  const std::string id = device.info.device.to_string().substr(0, 8);
  const kv::StoreScrubber::Status status = device.store->scrubber().status();
  if (status.damage.empty()) {
    // Without replicas, the next bad pages may be a loss, so the operator must hear of the first ones.
    const uint64_t repaired = device.store->files().repaired_pages() - device.store->repairs_seen.acknowledged;
    if (repaired == 0 || map_.is_protected(device.info.device)) return std::nullopt;
    return Alarm{.code = health_code::kMetadataRepaired,
                 .what = fmt::format("device {} had {} corrupt pages of metadata, which are repaired", id, repaired),
                 .danger = "nothing is lost, but the device may be failing",
                 .cure = fmt::format("replace it if this recurs; to clear this message: cairn device check {}", id)};
  }
  Alarm alarm{.code = cluster::kMetadataAlarm,
              .what = fmt::format("device {} has corrupt metadata in {}", id, damaged_names(status.damage)),
              .danger = "nothing is lost, but the device does not take the repair",
              .cure = fmt::format(
                  "add a device if there is no other, then: cairn device drain {0}; cairn device remove {0}", id),
              .device = id};
  if (!status.has_loss()) return alarm;
  if (status.damage.size() == 1 && status.damage.contains(kHeaderDamage)) {
    alarm.danger = "nothing is lost yet, but the device may not open again";
    return alarm;
  }
  if (!map_.is_protected(device.info.device)) {
    alarm.danger = "reads of the affected keys fail; cairn check lost names the objects";
    alarm.cure += " --lost";
    alarm.lost_keys = Alarm::LostKeys::only_copy;
    return alarm;
  }
  alarm.lost_keys = Alarm::LostKeys::one_copy;
  alarm.danger = "that metadata has one copy fewer";
  const std::string obstacle = rebuilder_.obstacle_of(device.info.device);
  alarm.cure = obstacle.empty() ? "wait while the device is rebuilt from the other replicas: cairn health --wait 1h"
                                : fmt::format("its rebuild waits, because {}. To replace it, {}", obstacle, alarm.cure);
  return alarm;
}

void CorruptionWatch::raise_alarms() {
  ASSERT(directory_scrubber_);
  std::map<std::string, Alarm> found;
  for (const auto& own : devices_.open()) {
    if (auto alarm = alarm_of(*own)) found["metadata/" + own->info.device.to_string()] = *std::move(alarm);
  }
  if (const StoreDamage damage = directory_scrubber_->status().damage; !damage.empty()) {
    const bool has_copy =
        std::ranges::all_of(devices_.open(), [](const auto& own) { return own->is_self_contained(); });
    found["metadata/directory"] = {
        .code = health_code::kDataDirectoryCorrupt,
        .what = fmt::format("the data directory has corrupt files: {}", damaged_names(damage)),
        .danger = has_copy ? "none yet: its devices have a copy" : "reads of the affected keys fail on that node",
        .cure = has_copy ? "restart that node with all its devices, which restores the files"
                : map_.current().is_cluster()
                    ? fmt::format("add a node, then: cairn node remove {}", node_.id().to_string().substr(0, 8))
                    : "copy the readable data to a new node; cairn check lost names the rest"};
  }
  Alarms& alarms = node_.alarms();
  for (const auto& [key, alarm] : raised_) {
    if (!found.contains(key)) alarms.clear(key);
  }
  for (const auto& [key, alarm] : found) alarms.raise(key, alarm);
  raised_ = std::move(found);
}

std::vector<std::string> CorruptionWatch::describe() const {
  std::vector<std::string> lines;
  lines.reserve(raised_.size());
  for (const auto& [key, alarm] : raised_) lines.push_back(fmt::format("{}: {}", alarm.what, alarm.cure));
  return lines;
}

Task<void> CorruptionWatch::poll() {
  raise_alarms();
  if (check_requested_ || node_.store.corrupt_tables().empty()) co_return;
  check_requested_ =
      co_await node_.blocking([this] { return request_store_check(node_.directory.path()).has_value(); });
}

}  // namespace cairn::node
