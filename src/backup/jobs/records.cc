#include "backup/jobs/records.h"

#include <fmt/format.h>

#include <type_traits>
#include <utility>

#include "backup/repository/layout.h"
#include "file/codec.h"
#include "remote/settings.h"

namespace cairn::backup {
namespace {

constexpr uint8_t kManagerRecordVersion = 1;

// Lists the stored fields once for both directions. `Codec` is file::Encoder or file::Decoder.
template <typename Codec>
class ManagerRecordFields {
 public:
  explicit ManagerRecordFields(Codec& codec) : codec_(codec) {}

  template <typename... T>
  void all(T&... values) {
    (one(values), ...);
  }
  bool valid() const { return valid_; }

 private:
  static constexpr bool kDecodes = std::is_same_v<Codec, file::Decoder>;
  static constexpr uint32_t kMaxCount = 65'536;

  uint32_t count(size_t size) {
    auto stored = static_cast<uint32_t>(size);
    codec_(stored);
    valid_ = valid_ && stored <= kMaxCount;
    return valid_ || !kDecodes ? stored : 0;
  }

  template <typename T>
  void one(T& value) {
    codec_(value);
  }
  void one(Errc& code) {
    uint16_t number = std::to_underlying(code);
    codec_(number);
    code = errc_from_wire(number);
  }
  void one(ResourceLabels& map) {
    std::vector<std::pair<std::string, std::string>> pairs(map.begin(), map.end());
    pairs.resize(count(pairs.size()));
    for (auto& [name, value] : pairs) all(name, value);
    if constexpr (kDecodes) map = {pairs.begin(), pairs.end()};
  }
  void one(std::set<Id128>& set) {
    std::vector<Id128> ids(set.begin(), set.end());
    ids.resize(count(ids.size()));
    for (Id128& id : ids) one(id);
    if constexpr (kDecodes) set = std::set<Id128>(ids.begin(), ids.end());
  }
  void one(std::vector<JobItem>& items) {
    items.resize(count(items.size()));
    for (JobItem& item : items) all(item.kind, item.name, item.backup, item.state, item.message);
  }
  template <typename... T>
  void one(std::variant<T...>& value) {
    auto index = static_cast<uint8_t>(value.index());
    codec_(index);
    valid_ = valid_ && index < sizeof...(T);
    if constexpr (kDecodes) {
      uint8_t candidate = 0;
      ((candidate++ == index ? void(value.template emplace<T>()) : void()), ...);
    }
    std::visit([this](auto& chosen) { this->one(chosen); }, value);
  }

  void one(Source& s) { all(s.kind, s.id, s.name); }
  void one(Selection& s) { all(s.volumes, s.file_systems, s.labels, s.all); }
  void one(Retention& r) { all(r.last, r.hourly, r.daily, r.weekly); }
  void one(Progress& p) { all(p.phase, p.done_bytes, p.total_bytes, p.files, p.read_bytes, p.transferred_bytes); }
  void one(RestoreTarget& t) { all(t.name, t.pool, t.paths, t.directory, t.attach); }
  void one(BackupRequest& r) { all(r.selection, r.snapshot, r.group, r.full, r.accept_rollback); }
  void one(RestoreRequest& r) { all(r.backup, r.target, r.standby); }
  void one(ClusterRestoreRequest& r) { all(r.cluster, r.before_unix_ns, r.pools, r.configuration_only, r.dry_run); }
  void one(VerifyRequest& r) { all(r.backup); }
  void one(PruneRequest& r) { all(r.backup, r.foreign_chain); }
  void one(JobRequest& r) { all(r.remote, r.as_of_unix_ns, r.what); }
  void one(Schedule& s) {
    all(s.name, s.selection, s.interval_seconds, s.keep, s.group, s.remote, s.verify_interval_seconds, s.paused);
    valid_ = valid_ && s.interval_seconds > 0 && s.keep.last > 0;
  }
  void one(ScheduleRecord& r) {
    all(r.schedule, r.revision, r.active_since_unix_ns, r.last_slot_unix_ns, r.last_run_unix_ns, r.last_success_unix_ns,
        r.retries, r.snapshot_error, r.backup_error, r.slot_epoch, r.name_tag, r.has_manual_run, r.first_revision);
  }
  void one(BackupInstant& i) {
    all(i.snapshot_unix_ns, i.completed_unix_ns, i.last_loss, i.uploaded_after_loss, i.root);
  }
  void one(StandbyFindings& f) {
    all(f.chosen, f.incomplete, f.successor, f.applied_is_gone, f.applied_hides_later, f.update_has_failed);
  }
  void one(JobRecord& r) {
    all(r.id, r.request, r.schedule, r.state, r.progress, r.items, r.error, r.error_message, r.created_unix_ns,
        r.finished_unix_ns, r.number, r.attempts, r.automatic, r.cancelling, r.discarding, r.staged);
    all(r.snapshot, r.snapshot_error, r.configuration_backup, r.schedule_revision, r.snapshot_epoch);
    all(r.source, r.cluster, r.applied, r.applying, r.applied_instant, r.applying_instant, r.replace_all, r.promoting,
        r.publishing, r.removing, r.group_peers, r.findings, r.refusal);
  }
  void one(CopyRecord& r) {
    all(r.remote_id, r.source, r.chain, r.base_snapshot, r.backup, r.url, r.snapshot_unix_ns, r.verified_unix_ns,
        r.pruned_unix_ns, r.prune_pending, r.damaged, r.distrust_pending, r.last_error, r.suspect_sequence, r.group,
        r.group_size, r.group_digest, r.verification_error, r.chain_replaced_unix_ns);
  }

  Codec& codec_;
  bool valid_ = true;
};

}  // namespace

bool CopyRecord::has_backup_at(const std::string& remote_url) const {
  return !backup.empty() && is_same_remote_url(url, remote_url);
}

bool is_same_remote_url(const std::string& first, const std::string& second) {
  if (first == second) return true;
  const auto before = remote::parse_url(first);
  const auto now = remote::parse_url(second);
  return before && now && *before == *now;
}

uint64_t CopyRecord::sequence_of(const std::string& id) const {
  const auto parsed = repo::BackupId::parse(id);
  return parsed && parsed->chain == chain ? parsed->sequence : 0;
}

const std::string& JobRecord::wanted_backup() const {
  if (!applying.empty() && applying != applied) return applying;
  return findings.chosen.empty() ? applied : findings.chosen;
}

std::string CopyRecord::suffix() const {
  return fmt::format("{}/{}/{}", remote_id.to_string(), std::to_underlying(source.kind), source.id.to_string());
}

template <typename Record>
std::string encode_manager_record(Record record) {
  file::Encoder encoder;
  encoder(kManagerRecordVersion);
  ManagerRecordFields<file::Encoder>(encoder).all(record);
  return encoder.take();
}

template <typename Record>
bool decode_manager_record(std::string_view bytes, Record& record) {
  file::Decoder decoder(bytes);
  if (decoder.read<uint8_t>() != kManagerRecordVersion) return false;
  ManagerRecordFields<file::Decoder> fields(decoder);
  fields.all(record);
  return fields.valid() && decoder.complete();
}

template std::string encode_manager_record(ScheduleRecord);
template std::string encode_manager_record(JobRecord);
template std::string encode_manager_record(CopyRecord);
template std::string encode_manager_record(JobRequest);
template bool decode_manager_record(std::string_view, ScheduleRecord&);
template bool decode_manager_record(std::string_view, JobRecord&);
template bool decode_manager_record(std::string_view, CopyRecord&);

}  // namespace cairn::backup
