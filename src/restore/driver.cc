#include <utility>

#include "restore/capture.h"
#include "restore/configuration_backup.h"

namespace cairn::restore {
namespace {

class ConfigurationDriver final : public backup::Driver {
 public:
  using Snapshots = std::vector<backup::Snapshot>;

  ConfigurationDriver(const backup::Environment& environment, Services services)
      : environment_(environment), services_(std::move(services)) {}

  Task<Result<std::vector<backup::Source>>> list(CancelToken) override {
    co_return std::vector<backup::Source>{{.kind = backup::SourceKind::configuration, .name = "configuration"}};
  }
  Task<Result<Snapshots>> snapshots(backup::Source, CancelToken) override { co_return Snapshots(); }
  Task<Result<Snapshots>> snapshot(std::vector<backup::Source> sources, std::string name, ResourceLabels labels,
                                   CancelToken) override {
    co_return Snapshots(sources.size(), {.name = std::move(name),
                                         .identity = Id128::random(environment_.secrets).to_string(),
                                         .created_unix_ns = environment_.wall.unix_ns(),
                                         .labels = std::move(labels)});
  }
  Task<Result<void>> remove_snapshot(backup::Source, std::string, CancelToken) override { co_return Result<void>(); }
  Task<Result<void>> hold(backup::Source, std::string, std::set<std::string>, CancelToken) override {
    co_return Result<void>();
  }

  Task<Result<backup::Captured>> capture(backup::Source, backup::Snapshot, backup::Upload upload,
                                         backup::Work work) override {
    const Services services = services_.for_job(work.cancel);
    if (work.previous != nullptr) upload.base = work.previous->info.snapshot;
    backup::TreeReader& previous = work.previous != nullptr ? *work.previous->tree : upload.tree->base();
    const int64_t previous_unix_ns = upload.base ? upload.base->created_unix_ns : 0;
    CO_TRY(const auto archive, co_await capture_archive(services, previous, previous_unix_ns));
    CO_TRY(const uint64_t bytes, co_await write_archive(archive, *upload.tree));
    co_return backup::Captured{.size_bytes = bytes};
  }
  Task<Result<std::set<std::string>>> pull_prerequisites(backup::TreeReader* saved, CancelToken cancel) override {
    return list_pull_prerequisites(services_.for_job(cancel), saved, moving_buckets_);
  }

  Task<Result<void>> restore(backup::Restore, backup::Work) override { co_return refusal(); }
  Task<Result<bool>> has_lost_copy(backup::RestoreTarget, backup::Work) override { co_return refusal(); }
  Task<Result<std::string>> completed_backup(backup::RestoreTarget, backup::Work) override { co_return refusal(); }
  Task<Result<void>> publish(backup::RestoreTarget, backup::Work) override { co_return refusal(); }
  Task<Result<void>> discard(backup::RestoreTarget, backup::Work) override { co_return Result<void>(); }

 private:
  static Error refusal() {
    return {Errc::invalid_argument,
            "to restore the configuration, run 'cairn backup restore --all --configuration-only'"};
  }

  const backup::Environment environment_;
  const Services services_;
  std::set<Id128> moving_buckets_;
};

}  // namespace

std::unique_ptr<backup::Driver> make_configuration_driver(const backup::Environment& environment, Services services) {
  return std::make_unique<ConfigurationDriver>(environment, std::move(services));
}

}  // namespace cairn::restore
