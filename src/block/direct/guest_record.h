// What the system group stores about the guests of a volume: the last one, and its offer to hand the volume over.
// The offer has a key of its own, since daemons of earlier releases read the other one. Both change in one batch.
#pragma once

#include <optional>
#include <string>

#include "block/direct/direct_client.h"
#include "block/guest_ticket.h"
#include "client/client.h"

namespace cairn::block {

// Invariant: while it exists, no request has started since the guest `from` stopped its queues.
struct HandoverOffer {
  GuestTicket from{};
  GuestTicket to{};      // the provisional ticket of a migrated copy of that guest
  Id128 source{};        // the daemon that has made the offer
  Id128 successor{};     // the daemon that asks for the volume; zero: none
  bool is_open = false;  // The source's front end has exited, so a new guest may ask for the volume too.
};

struct GuestRecord {
  uint64_t writer_generation = 0;  // of the daemon that stored it
  GuestTicket last{};
  bool last_has_no_ticket = false;  // a guest without a ticket may have come after `last`
  std::optional<HandoverOffer> offer{};
  // Grows when an offer is made or withdrawn, so that a delayed batch fails. 0: there never was one.
  uint64_t offer_serial = 0;

  // As given to the last void_offer().
  uint32_t voided_in_layer() const { return static_cast<uint32_t>(offer_serial >> 32); }
  bool is_offered_to(GuestTicket ticket) const {
    return offer && (ticket == offer->from || ticket == offer->to || ticket == last);
  }
  // False: that writer, or one before it, may have served a guest that is not recorded here.
  bool covers(const DirectClient& writer) const {
    return writer.guests_are_recorded || writer_generation >= writer.generation;
  }
};

struct LoadedGuestRecord {
  GuestRecord record{};
  std::optional<std::string> guest_value{};
  std::optional<std::string> offer_value{};
};

// Errors: busy (it has changed meanwhile), and those of the client.
Task<Result<LoadedGuestRecord>> load_guest_record(client::Client& client, Id128 volume, client::CallContext context);
// Makes no call if nothing changes. Errors: condition_failed (it has changed since the load), and those of the client.
Task<Result<void>> store_guest_record(client::Client& client, Id128 volume, LoadedGuestRecord before, GuestRecord after,
                                      client::CallContext context);

// For the batch of a change after which a saved guest may not match the volume. `layer` is the volume's from then
// on. Unless that is new, `nonce` is random.
kv::Mutation void_offer(Id128 volume, uint32_t layer, uint32_t nonce = 0);

// What HandoverOffer::to becomes when a host changes the volume. No copy has this ticket.
constexpr GuestTicket voided_ticket(GuestTicket to) { return {to.generation, to.sequence | uint64_t{1} << 63}; }

// Voids the stored offer for copies that have not asked for it yet, if it has the serial number `seen` or if
// `voids_unseen`. Returns the serial number of an offer that stays valid, or 0. Errors: those of store_guest_record().
Task<Result<uint64_t>> void_stored_offer(client::Client& client, Id128 volume, uint64_t seen, bool voids_unseen,
                                         client::CallContext context);

// For the manager: whether the last writer hands the volume over to `writer`, and so needs no time to return.
Task<Result<bool>> is_successor(client::Client& client, DirectClient writer, std::optional<DirectClient> last_writer,
                                client::CallContext context);

}  // namespace cairn::block
