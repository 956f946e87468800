// GuestTicket: a guest's place in the order of a volume's guests. Its front end keeps it for later daemons.
#pragma once

#include <compare>
#include <cstdint>

namespace cairn::block {

struct GuestTicket {
  uint64_t generation = 0;  // of the daemon that issued it
  uint64_t sequence = 0;

  // Provisional tickets give no access. They are below all others, so daemons of earlier releases refuse them.
  // A new guest of a daemon that does not have the volume.
  static constexpr GuestTicket pending() { return {0, 1}; }
  // A guest that has waited for the volume in vain.
  static constexpr GuestTicket refused() { return {0, 2}; }
  // A migrated guest, whose queues have this digest. The copy of a ticket in file locks has under 32 bits for it.
  static constexpr GuestTicket migrated(uint32_t digest) { return {0, 3 + uint64_t{digest >> 1}}; }

  bool is_provisional() const { return generation == 0 && sequence != 0; }
  bool is_migrated() const { return generation == 0 && sequence > refused().sequence; }
  auto operator<=>(const GuestTicket&) const = default;
};

}  // namespace cairn::block
