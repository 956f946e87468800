#include "backup/jobs/manager_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "client/losses.h"

namespace cairn::backup {
namespace {

template <typename Key, typename Record, typename KeyOf>
Task<Result<void>> load_manager_records(FencedStore& store, std::map<Key, Record>& records, KeyOf key_of) {
  CO_TRY(const auto items, co_await store.scan(Record::kPrefix));
  for (const kv::KeyValue& item : items) {
    Record record;
    if (!decode_manager_record(item.value, record) || record.key() != item.key) {
      co_return Error(Errc::corrupt, fmt::format("the record {} of group 0 is corrupt", printable(item.key)));
    }
    const Key key = key_of(record);
    records.emplace(key, std::move(record));
  }
  co_return Result<void>();
}

}  // namespace

kv::Mutation RemoteCheck::set_error(const std::string& name, std::string text) {
  error = std::move(text);
  if (error.empty()) return FencedStore::erase(kPrefix + name);
  return {kPrefix + name, error};
}

ManagerState::ManagerState(const BackupManager::Context& manager, Drivers all_drivers,
                           ClusterRestorer* cluster_restorer)
    : context(manager),
      loop(manager.environment.loop),
      tuning(manager.environment.tuning),
      drivers(std::move(all_drivers)),
      restorer(cluster_restorer),
      store(manager.environment, manager.client),
      chain_locks(loop) {}

Task<Result<void>> ManagerState::load() {
  CO_TRY(co_await store.open());
  if (store.empty()) co_return Result<void>();
  CO_TRY(co_await load_manager_records(store, schedules, [](const auto& record) { return record.schedule.name; }));
  CO_TRY(co_await load_manager_records(store, jobs, [](const auto& record) { return record.id; }));
  CO_TRY(co_await load_manager_records(store, copies, [](const auto& record) { return record.key(); }));
  for (const auto& [key, copy] : copies) copy_key_hints[copy.chain] = key;
  CO_TRY(const auto errors, co_await store.scan(RemoteCheck::kPrefix));
  for (const kv::KeyValue& item : errors)
    remote_checks[item.key.substr(std::string_view(RemoteCheck::kPrefix).size())].error = item.value;
  co_return co_await store.confirm();
}

bool ManagerState::still_leads() {
  if (!context.leads() || client::last_loss(context.client, context.client.system_group()) != store.last_loss()) {
    store.end();
  }
  return !store.ended();
}

Result<Driver*> ManagerState::driver(SourceKind kind) const {
  const auto found = drivers.find(kind);
  if (found != drivers.end()) return found->second;
  return Error(Errc::unsupported, fmt::format("this node has no backup driver for the kind {}", job_item_kind(kind)));
}

ScheduleRecord* ManagerState::find_schedule(const std::string& name) {
  const auto found = schedules.find(name);
  return found == schedules.end() ? nullptr : &found->second;
}

CopyRecord* ManagerState::find_copy(Id128 remote, const std::string& backup) {
  const std::string chain = repo::chain_of(backup);
  if (chain.empty()) return nullptr;
  const auto matches = [&](const CopyRecord& copy) {
    return copy.remote_id == remote && (copy.chain == chain || copy.backup == backup);
  };
  if (const auto hint = copy_key_hints.find(chain); hint != copy_key_hints.end()) {
    const auto found = copies.find(hint->second);
    if (found != copies.end() && matches(found->second)) return &found->second;
  }
  for (auto& [key, copy] : copies) {
    if (!matches(copy)) continue;
    copy_key_hints[chain] = key;
    return &copy;
  }
  return nullptr;
}

std::set<std::string> ManagerState::snapshots_in_use(Id128 except_job) const {
  std::set<std::string> names;
  for (const auto& [id, job] : jobs) {
    if (!job.finished() && id != except_job) names.insert(job.snapshot);
  }
  return names;
}

std::set<std::string> ManagerState::backups_in_use() const {
  std::set<std::string> ids;
  for (const auto& [id, job] : jobs) {
    if (job.finished()) continue;
    if (const auto* verify = job.as<VerifyRequest>()) ids.insert(verify->backup);
    if (const auto* restore = job.as<RestoreRequest>()) {
      ids.insert({job.applied.empty() ? restore->backup : job.applied, job.applying});
    }
  }
  return ids;
}

bool ManagerState::restores_all() const {
  return std::ranges::any_of(jobs, [&](const auto& entry) {
    const JobRecord& job = entry.second;
    return !job.finished() && job.as<ClusterRestoreRequest>() != nullptr;
  });
}

Task<Result<remote::Remote>> find_backup_remote(const BackupManager::Context& context, std::string name,
                                                CancelToken cancel) {
  if (name.empty()) co_return Error(Errc::invalid_argument, "name a remote; cairn remote list shows them");
  remote::Registry registry(context.client);
  CO_TRY(auto found, co_await registry.get(name, {.cancel = cancel}));
  if (!found.sealing_key.empty()) co_return found;
  co_return Error(Errc::invalid_argument,
                  fmt::format("remote {0} has no backup key: run cairn remote set {0} --key-file FILE", name));
}

Task<Result<std::unique_ptr<Repository>>> open_remote_repository(const BackupManager::Context& context,
                                                                 remote::Remote remote, Repository::Options options) {
  CO_TRY(auto bucket, context.remotes.open(remote.settings));
  options.key = remote.sealing_key;
  co_return co_await Repository::open(context.environment, std::move(bucket), std::move(options));
}

std::string job_item_kind(SourceKind kind) {
  if (kind == SourceKind::configuration) return "configuration";
  return kind == SourceKind::volume ? "volume" : "file_system";
}

std::string source_title(const Source& source) {
  if (source.kind == SourceKind::configuration) return "the configuration";
  return (source.kind == SourceKind::volume ? "volume " : "file system ") + source.name;
}

std::string job_error_text(const Error& error) {
  return error.message().empty() ? std::string(errc_name(error.code())) : printable(error.message().substr(0, 2000));
}

}  // namespace cairn::backup
