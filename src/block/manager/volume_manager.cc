#include "block/volume_manager.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "block/changed_chunks.h"
#include "block/edit_steps.h"
#include "block/gateways/gateway_numbers.h"
#include "block/layers/mapped_chunks.h"
#include "block/manager/waiting.h"
#include "block/pool_losses.h"
#include "block/volumes/volume_metrics.h"
#include "client/outages.h"
#include "control/pool_names.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

// An editor that erases the reservations that do not persist through power loss.
Result<void> forget_reservations(CatalogEdit& edit) {
  const auto reservations = edit.next().reservations;
  for (const auto& [volume, record] : reservations) {
    if (!record.state.keep_through_power_loss) edit.erase(record);
  }
  return {};
}

}  // namespace

VolumeManager::VolumeManager(const Context& context)
    : loop_(context.loop),
      client_(context.client),
      pool_(context.pool),
      wall_(context.wall),
      resize_lock_(loop_, 1),
      change_lock_(loop_, 1),
      term_(loop_, client_),
      hosts_(loop_, context.hosts, context.own),
      backup_(client_, std::bind_front(&ManagerTerm::store, &term_)),
      committer_(loop_, client_, term_, hosts_, backup_, change_lock_),
      numbers_(loop_, client_, context.wall, term_, hosts_, committer_),
      admission_(loop_, client_, term_, hosts_, committer_, change_lock_),
      changes_(loop_, term_, committer_, numbers_, backup_, change_lock_, [this] { cleaner_.look(); }),
      widths_(client_, changes_, context.surveyor),
      staged_(loop_, client_, context.wall, changes_, numbers_, widths_),
      cleaner_(loop_, client_, changes_, backup_) {}

Task<Result<void>> VolumeManager::start(CallContext context) {
  co_await hosts_.publish_paths();
  auto started = co_await try_to_start(context);
  if (client::out_of_service(started.code()) || client::is_unreachable(started.code()))
    term_.scope().spawn(&VolumeManager::start_later, this);
  co_return started;
}

Task<void> VolumeManager::start_later() {
  const CancelToken token = term_.token();
  const auto start = [&] { return try_to_start({.deadline = loop_.now() + seconds(30), .cancel = token}); };
  if (co_await loop_.sleep(kCatalogRetryInterval, token) &&
      co_await retry(loop_, {kCatalogRetryInterval}, Time::never(), token, start, [](Errc) { return true; }))
    LOG(info, "volumes are served again");
}

Task<Result<void>> VolumeManager::try_to_start(CallContext context) {
  if (!term_.known()) {
    auto loaded = co_await committer_.load(context);
    if (!loaded) {
      term_.on_load_failed(loaded.error());
      co_return std::move(loaded).error();
    }
    CO_TRY(co_await committer_.adopt(*std::move(loaded)));
    hosts_.await_hosts(catalog());
    term_.on_loaded();
  }
  CO_TRY(co_await changes_.change(&forget_reservations, context));
  start_cleaner();
  co_return Result<void>{};
}

void VolumeManager::start_cleaner() {
  term_.scope().spawn(&LayerCleaner::run, &cleaner_, term_.token());
  cleaner_.look();
}

Task<void> VolumeManager::stop() { return term_.scope().close(); }

Task<Result<void>> VolumeManager::begin_term(kv::Condition epoch, Paths paths, CallContext context) {
  ASSERT(!hosts_.has_gateways());
  term_.begin(std::move(epoch));
  CO_TRY(Catalog stored, co_await committer_.load(context));
  if (term_.token().cancelled()) co_return term_.known();
  committer_.install(std::move(stored));
  hosts_.inherit(std::move(paths));
  hosts_.await_hosts(catalog());
  term_.hold_changes();
  term_.on_loaded();
  co_return Result<void>{};
}

Task<Result<void>> VolumeManager::open_term(PowerLoss power_loss, CallContext context) {
  if (power_loss == PowerLoss::yes) {
    CO_TRY(co_await wait_for_turn(loop_, &change_lock_, context));
    const Turn turn(change_lock_);
    CO_TRY(co_await changes_.change_locked(&forget_reservations, context));
  }
  if (!term_.known()) co_return term_.known();
  term_.open();
  start_cleaner();
  co_return Result<void>{};
}

Task<void> VolumeManager::end_term() {
  term_.resign();
  co_await term_.scope().join();
  // A single node's late start may have succeeded meanwhile.
  term_.resign();
  (void)co_await resize_lock_.take();
  const Turn resizing(resize_lock_);
  (void)co_await change_lock_.take();
  const Turn changing(change_lock_);
  co_await term_.scope().join();
  term_.reset();
  committer_.reset();
  hosts_.reset();
}

void VolumeManager::resign() { term_.resign(); }

Task<Result<void>> VolumeManager::confirm(CallContext context) { return term_.confirm(context); }

std::string_view VolumeManager::pool_of(const VolumeRecord& volume) const {
  return control::name_of(client_.map(), volume.layer.pool());
}

Task<Result<uint64_t>> VolumeManager::mapped_bytes(std::string name, CallContext context) {
  CO_TRY(const VolumeRecord volume, find_volume(catalog(), name));
  const uint64_t bytes = volume.bytes;
  CO_TRY(const auto chunks, co_await mapped_chunks(client_, catalog().chain(volume.layer), {}, context));
  uint64_t mapped = 0;
  for (const uint32_t chunk : chunks) {
    const uint64_t begin = std::min(bytes, uint64_t{chunk} * engine::kChunkBytes);
    mapped += std::min<uint64_t>(bytes - begin, engine::kChunkBytes);
  }
  co_return mapped;
}

bool VolumeManager::may_have_lost(const VolumeRecord& volume) const {
  return PoolLosses(client_).affect(catalog().chain(volume.layer));
}

uint64_t VolumeManager::last_loss(const VolumeRecord& volume) const {
  return last_data_loss(client_, volume.layer.pool());
}

Task<Result<std::vector<std::string>>> VolumeManager::find_lost(std::set<engine::GroupId> unavailable,
                                                                CallContext context) {
  CO_TRY(const Catalog stored, co_await Catalog::load(client_, context));
  const PoolLosses losses(client_, unavailable);
  std::vector<std::string> names;
  for (const auto& [name, volume] : stored.volumes) {
    if (losses.affect(stored.chain(volume.layer))) names.push_back(name);
  }
  co_return names;
}

Task<Result<std::vector<CorruptRange>>> VolumeManager::find_corrupt(std::set<engine::ChunkId> suspects,
                                                                    std::optional<Id128> only_volume,
                                                                    CallContext context) {
  return find_corrupt_ranges(client_, std::move(suspects), only_volume, context);
}

Task<std::string> VolumeManager::metrics() {
  Activities activities = co_await activity();
  co_return co_await expose(loop_, catalog(), std::move(activities));
}

Task<Result<std::map<uint16_t, Id128>>> VolumeManager::known_gateways(CallContext context) {
  return gateway_numbers(client_, context);
}

Task<Activities> VolumeManager::activity() { return hosts_.activity(); }

Task<std::map<SessionSlot, Activity>> VolumeManager::external_activity() { return hosts_.external_activity(); }

std::vector<DirectClient> VolumeManager::direct_clients_of(Id128 volume) const {
  return hosts_.direct_clients_of(volume);
}

Task<Result<void>> VolumeManager::resize(std::string name, uint64_t bytes, bool may_shrink, CallContext context) {
  CO_TRY(co_await change_size(name, bytes, may_shrink, context));
  // If this fails, the groups still split as they fill.
  (void)co_await widths_.follow_size(std::move(name), context);
  co_return Result<void>();
}

Task<std::optional<CurrentLeader>> VolumeManager::current_leader(std::string name, CancelToken cancel) {
  const auto volume = find_volume(catalog(), name);
  const auto window = volume ? volume->layer.window() : std::nullopt;
  if (!window) co_return std::nullopt;
  co_return co_await find_current_leader(&loop_, &client_, volume->layer.pool(), *window, cancel);
}

Task<Result<void>> VolumeManager::widen(std::string name, uint32_t width, CallContext context) {
  return widths_.widen(std::move(name), width, context);
}

Task<Result<void>> VolumeManager::forget_gateway(uint16_t number, CallContext context) {
  return admission_.forget_gateway(number, context);
}

}  // namespace cairn::block
