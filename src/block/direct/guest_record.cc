#include "block/direct/guest_record.h"

#include <array>
#include <bit>
#include <utility>

#include "base/endian.h"
#include "base/log.h"
#include "block/direct/last_writer.h"
#include "control/cluster_map.h"
#include "control/sealed.h"

namespace cairn::block {
namespace {

constexpr uint8_t kGuestRecordVersion = 1;

struct StoredGuest {
  static constexpr uint8_t kType = 40;
  static constexpr const char* kWhat = "a volume's last guest";

  Le64 writer_generation;
  Le64 generation;
  Le64 sequence;
  Le64 has_no_ticket;
};

struct StoredOffer {
  static constexpr uint8_t kType = 41;
  static constexpr const char* kWhat = "a volume's handover offer";

  Le64 serial;
  // The offer is void unless StoredGuest has the same: a daemon of an earlier release would not withdraw it.
  Le64 writer_generation;
  Le64 from_generation;
  Le64 from_sequence;
  Le64 to_sequence;  // 0: withdrawn
  Id128 source;
  Id128 successor;
  Le64 is_open;
};
static_assert(sizeof(StoredGuest) == 32 && sizeof(StoredOffer) == 80);

template <typename Stored>
std::string seal_guest_value(const Stored& stored) {
  const auto bytes = std::bit_cast<std::array<char, sizeof(Stored)>>(stored);
  return control::seal(Stored::kType, kGuestRecordVersion, {bytes.data(), bytes.size()});
}

template <typename Stored>
Result<Stored> unseal_guest_value(std::string_view value) {
  TRY(const std::string_view body, control::unseal(Stored::kType, kGuestRecordVersion, Stored::kWhat, value));
  std::array<char, sizeof(Stored)> bytes{};
  if (body.size() != bytes.size()) return Error(Errc::corrupt, std::string("can't decode ") + Stored::kWhat);
  body.copy(bytes.data(), bytes.size());
  return std::bit_cast<Stored>(bytes);
}

void replace_guest_value(kv::Batch& batch, const std::string& key, const std::optional<std::string>& before,
                         std::string after) {
  using Kind = kv::Condition::Kind;
  batch.conditions.push_back({.key = key, .kind = before ? Kind::equals : Kind::absent, .value = before.value_or("")});
  if (before != after) batch.mutations.push_back({key, std::move(after)});
}

}  // namespace

Task<Result<LoadedGuestRecord>> load_guest_record(client::Client& client, Id128 volume, client::CallContext context) {
  const engine::GroupId group = client.system_group();
  LoadedGuestRecord loaded;
  GuestRecord& record = loaded.record;
  CO_TRY(loaded.offer_value, co_await client.kv_get(group, handover_key(volume), context));
  CO_TRY(loaded.guest_value, co_await client.kv_get(group, last_guest_key(volume), context));
  if (loaded.guest_value) {
    CO_TRY(const auto guest, unseal_guest_value<StoredGuest>(*loaded.guest_value));
    record = {guest.writer_generation, {guest.generation, guest.sequence}, guest.has_no_ticket != 0};
  }
  if (!loaded.offer_value) co_return loaded;
  CO_TRY(const auto offer, unseal_guest_value<StoredOffer>(*loaded.offer_value));
  record.offer_serial = offer.serial;
  if (offer.to_sequence == 0) co_return loaded;
  if (offer.writer_generation == record.writer_generation) {
    record.offer = {{offer.from_generation, offer.from_sequence},
                    {0, offer.to_sequence},
                    offer.source,
                    offer.successor,
                    offer.is_open != 0};
    co_return loaded;
  }
  CO_TRY(const auto again, co_await client.kv_get(group, handover_key(volume), context));
  if (again != loaded.offer_value) co_return Error(Errc::busy, "another daemon is opening the volume");
  co_return loaded;
}

Task<Result<void>> store_guest_record(client::Client& client, Id128 volume, LoadedGuestRecord before, GuestRecord after,
                                      client::CallContext context) {
  kv::Batch batch;
  replace_guest_value(batch, last_guest_key(volume), before.guest_value,
                      seal_guest_value(StoredGuest{after.writer_generation, after.last.generation, after.last.sequence,
                                                   uint64_t{after.last_has_no_ticket}}));
  if (after.offer_serial != 0) {
    const HandoverOffer offer = after.offer.value_or(HandoverOffer());
    replace_guest_value(batch, handover_key(volume), before.offer_value,
                        seal_guest_value(StoredOffer{after.offer_serial, after.writer_generation, offer.from.generation,
                                                     offer.from.sequence, offer.to.sequence, offer.source,
                                                     offer.successor, uint64_t{offer.is_open}}));
  }
  if (batch.mutations.empty()) co_return Result<void>{};
  co_return co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
}

kv::Mutation void_offer(Id128 volume, uint32_t layer, uint32_t nonce) {
  StoredOffer withdrawn{};
  // No delayed batch expects this serial number.
  withdrawn.serial = (uint64_t{layer} << 32) | (nonce >> 1);
  return {handover_key(volume), seal_guest_value(withdrawn)};
}

Task<Result<uint64_t>> void_stored_offer(client::Client& client, Id128 volume, uint64_t seen, bool voids_unseen,
                                         client::CallContext context) {
  CO_TRY(const auto value, co_await client.kv_get(client.system_group(), handover_key(volume), context));
  if (!value) co_return uint64_t{0};
  CO_TRY(auto offer, unseal_guest_value<StoredOffer>(*value));
  const GuestTicket to{0, offer.to_sequence};
  if (to.sequence == 0 || to == voided_ticket(to)) co_return uint64_t{0};
  const uint64_t serial = offer.serial;
  if (serial != seen && !voids_unseen) co_return serial;
  offer.to_sequence = voided_ticket(to).sequence;
  kv::Batch batch;
  replace_guest_value(batch, handover_key(volume), value, seal_guest_value(offer));
  CO_TRY(co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context));
  LOG(info, "a host has changed volume {}, so a guest that was saved from it can't be restored", volume.to_string());
  co_return uint64_t{0};
}

Task<Result<bool>> is_successor(client::Client& client, DirectClient writer, std::optional<DirectClient> last_writer,
                                client::CallContext context) {
  if (!writer.guests_are_recorded || !last_writer || last_writer->identity == writer.identity) co_return false;
  CO_TRY(const auto loaded, co_await load_guest_record(client, writer.volume, context));
  co_return loaded.record.offer&& loaded.record.offer->successor == writer.identity;
}

}  // namespace cairn::block
