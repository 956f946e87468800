#include "scenarios/backups/second_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/repository/records.h"

namespace cairn::scenarios {

class SecondCluster::Cell final : public backup::StateCell {
 public:
  Cell(SecondCluster& cluster, uint64_t epoch) : cluster_(cluster), epoch_(epoch) {}

  Task<Result<std::string>> load() override {
    CO_TRY(check_epoch());
    co_return cluster_.stored_.back();
  }
  Task<Result<void>> store(std::string value) override {
    CO_TRY(check_epoch());
    const uint64_t dice = cluster_.rng_.below(60);
    if (dice != 0) cluster_.stored_.push_back(std::move(value));
    if (dice <= 1) co_return Error(Errc::unavailable, "the outcome is unknown");
    if (dice <= 4) CO_TRY(co_await cluster_.leaders_.loop().sleep(cluster_.world_.up_to(seconds(6))));
    co_return Result<void>();
  }

 private:
  Result<void> check_epoch() const {
    if (epoch_ == cluster_.epoch_) return {};
    cluster_.world_.cluster.coverage.hit("backups.writer_fenced");
    return Error(Errc::unavailable, "deposed");
  }

  SecondCluster& cluster_;
  const uint64_t epoch_;
};

SecondCluster::~SecondCluster() { world_.cluster.sim.run(world_.cluster.gateway_loop(), &Scope::close, &leaders_); }

void SecondCluster::start_backup() {
  if (rng_.chance(1, 10)) roll_back();
  leaders_.spawn(&SecondCluster::lead, this, ++epoch_);
}

void SecondCluster::roll_back() {
  // A full remote may have deleted a manifest without a tombstone. Once that removal is forgotten, it is damage.
  const auto state = backup::repo::ChainState::decode(stored_.empty() ? "" : stored_.back());
  const bool is_removing = state && !state->pending_removals.empty();
  stored_.resize(stored_.size() - rng_.below(std::min<size_t>(stored_.size(), 16)));
  if (leaders_.running() > 0 || is_removing) {
    ++owner_.last_loss;
  } else {
    world_.server.land_late_requests();
  }
  world_.cluster.coverage.hit("backups.records_rolled_back");
}

Task<void> SecondCluster::lead(uint64_t epoch) {
  const Result<void> done = co_await back_up(epoch);
  if (done) world_.cluster.coverage.hit("backups.second_cluster_pruned");
  // A later leader may have pruned what a deposed one reads.
  if (done.code() == Errc::corrupt && epoch == epoch_) {
    world_.cluster.check.fail("the second cluster finds its chain damaged: {}", done.error().to_string());
  }
}

Task<Result<void>> SecondCluster::back_up(uint64_t epoch) {
  Cell cell(*this, epoch);
  CO_TRY(const auto repository, co_await world_.open_repository(&world_.server, false));
  CO_TRY(const auto chain, co_await repository->open_chain(&cell, owner_));
  Result<void> uploaded = co_await upload(chain.get());
  co_await chain->close();
  CO_TRY(std::move(uploaded));
  CO_TRY(const backup::BackupListing listing, co_await repository->list(chain->id(), 0));
  std::vector<std::string> expired;
  for (size_t i = 0; i + world_.plan.schedule.keep.last < listing.backups.size(); ++i) {
    expired.push_back(listing.backups[i].id);
  }
  CO_TRY(co_await chain->remove(expired));
  CO_TRY(co_await chain->prune());
  co_return Result<void>();
}

Task<Result<void>> SecondCluster::upload(backup::Chain* chain) {
  const auto any_key = [this] { return fmt::format("key {:02}", rng_.below(20)); };
  for (uint64_t left = 1 + rng_.below(8); left > 0; --left) content_[any_key()] = world_.new_name("value");
  content_.erase(any_key());
  const BackupContent content = content_;
  const std::string name = world_.new_name("snapshot");
  // The same schedule as in the first cluster, as after a restore of everything.
  const backup::BackupInfo info{.source = {.kind = backup::SourceKind::configuration, .name = "configuration"},
                                .snapshot = {.name = name, .identity = name},
                                .schedule = world_.plan.schedule.name};
  world_.model.record(info.source, info.snapshot, content);

  CO_TRY(const backup::Upload begun, co_await chain->begin(info.snapshot, rng_.chance(1, 10)));
  std::string next;
  for (const auto& [key, data] : content) {
    CO_TRY(co_await begun.tree->erase({next, key}));
    CO_TRY(co_await begun.tree->put(key, "", data));
    next.assign(key).push_back('\0');
    if (rng_.chance(1, 12)) CO_TRY(co_await begun.tree->checkpoint(next));
  }
  CO_TRY(co_await begun.tree->erase({.begin = next}));
  CO_TRY(co_await chain->commit(info));
  co_return Result<void>();
}

}  // namespace cairn::scenarios
