#include "block/guest_order.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

#include "base/endian.h"
#include "block/direct/last_writer.h"
#include "block/held_volume.h"
#include "control/sealed.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

constexpr uint8_t kLastGuestType = 40;
constexpr uint8_t kLastGuestVersion = 1;
constexpr Duration kLastGuestRetryPause = milliseconds(100);

struct StoredGuest {
  Le64 writer_generation;
  Le64 generation;
  Le64 sequence;
  Le64 has_no_ticket;
};
using StoredGuestBytes = std::array<char, 32>;
static_assert(sizeof(StoredGuest) == sizeof(StoredGuestBytes));

std::string seal_guest(const StoredGuest& guest) {
  const auto bytes = std::bit_cast<StoredGuestBytes>(guest);
  return control::seal(kLastGuestType, kLastGuestVersion, {bytes.data(), bytes.size()});
}

Result<StoredGuest> unseal_guest(std::string_view value) {
  TRY(const std::string_view body, control::unseal(kLastGuestType, kLastGuestVersion, "a volume's last guest", value));
  StoredGuestBytes bytes{};
  if (body.size() != bytes.size()) return Error(Errc::corrupt, "can't decode a volume's last guest");
  body.copy(bytes.data(), bytes.size());
  return std::bit_cast<StoredGuest>(bytes);
}

// The identity changes if the lock file is removed.
bool has_same_socket(const DirectClient& one, const DirectClient& other) {
  return one.identity == other.identity || (one.host == other.host && one.socket == other.socket);
}

}  // namespace

GuestOrder::GuestOrder(Loop& loop, client::Client& client, DirectClient own)
    : loop_(loop), client_(client), own_(std::move(own)), issued_{.generation = own_.generation}, claiming_(loop, 1) {
  ASSERT(!own_.read_only);
}

Task<Result<void>> GuestOrder::open(std::optional<DirectClient> predecessor, CancelToken cancel) {
  return update(
      [this, predecessor = std::move(predecessor)](Record& record) {
        if (!predecessor || record.writer_generation >= predecessor->generation) return;
        // The predecessor has left no record, as daemons of earlier releases do, and may have had a guest.
        record.last_has_no_ticket = has_same_socket(*predecessor, own_);
        if (!record.last_has_no_ticket) record.last = std::max(record.last, issued_);
      },
      cancel);
}

GuestTicket GuestOrder::issue() {
  // The stored one is ahead if the system group has lost changes.
  issued_ = std::max(issued_, record_.last);
  ++issued_.sequence;
  return issued_;
}

Task<Result<void>> GuestOrder::claim(GuestTicket ticket, CancelToken cancel) {
  CO_TRY(co_await claiming_.take(1, cancel));
  const Turn turn(claiming_);
  const Edit advance = [ticket](Record& record) {
    if (record.last <= ticket) record = {.last = ticket};
  };
  if (!is_current(ticket) && !is_replaced(ticket)) CO_TRY(co_await update(advance, cancel));
  if (cancel.cancelled()) co_return Error(cancel.reason());
  if (is_current(ticket)) co_return Result<void>{};
  co_return Error(Errc::permission_denied,
                  "another guest has used the volume since this one started, or a recovery has lost writes: shut this "
                  "one down, and start it again only when no other runs");
}

Task<Result<void>> GuestOrder::restore(CancelToken cancel) {
  if (record_.writer_generation == 0) co_return Result<void>{};  // open() has yet to store it
  CO_TRY(co_await claiming_.take(1, cancel));
  const Turn turn(claiming_);
  // The records of a deleted volume must not come back.
  CO_TRY(const auto writer, co_await load_last_writer(client_, own_.volume, {.cancel = cancel}));
  if (!writer) co_return Error(Errc::not_found);
  const Edit keep = [](Record&) {};
  co_return co_await try_update(&keep, cancel);
}

Task<Result<void>> GuestOrder::update(Edit edit, CancelToken cancel) {
  for (;;) {
    Result<void> stored = co_await try_update(&edit, cancel);
    if (!is_outage(stored.code()) && stored.code() != Errc::condition_failed) co_return stored;
    CO_TRY(co_await loop_.sleep(kLastGuestRetryPause, cancel));
  }
}

Task<Result<void>> GuestOrder::try_update(const Edit* edit, CancelToken cancel) {
  kv::Condition unchanged{.key = last_guest_key(own_.volume), .kind = kv::Condition::Kind::absent};
  CO_TRY(const auto value, co_await client_.kv_get(client_.system_group(), unchanged.key, {.cancel = cancel}));
  Record record;
  if (value) {
    CO_TRY(const StoredGuest found, unseal_guest(*value));
    record = {found.writer_generation, {found.generation, found.sequence}, found.has_no_ticket != 0};
    unchanged.kind = kv::Condition::Kind::equals;
    unchanged.value = *value;
  }
  if (record.writer_generation > own_.generation)
    co_return Error(Errc::permission_denied, "another daemon has taken over the volume");
  const GuestTicket lowest{.generation = generation_floor(client_)};
  if (own_.generation < lowest.generation)
    co_return Error(Errc::permission_denied, "the cluster has lost writes in a recovery: restart this daemon");
  if (record.last < record_.last) record = record_;
  (*edit)(record);
  if (record.last < lowest) record = {.last = lowest};
  record.writer_generation = own_.generation;
  const StoredGuest next{record.writer_generation, record.last.generation, record.last.sequence,
                         uint64_t{record.last_has_no_ticket}};
  if (value == seal_guest(next)) {
    record_ = record;
    co_return Result<void>{};
  }
  kv::Batch batch{.conditions = {unchanged}, .mutations = {{unchanged.key, seal_guest(next)}}};
  CO_TRY(
      co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, {.cancel = cancel}));
  record_ = record;
  co_return Result<void>{};
}

}  // namespace cairn::block
