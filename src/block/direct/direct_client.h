// DirectClient: a process that uses one volume itself, such as the daemon on a hypervisor. Its session is a gateway's,
// but has no number and no paths, and takes part only in the changes of that volume.
// docs/design/block-gateways.md has the reasons.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"

namespace cairn::block {

struct DirectClient {
  // In a cluster, each one calls every node twice a second.
  static constexpr size_t kMaxSessions = 2000;

  Id128 volume{};
  // No two running processes have the same, so a session of this identity belongs to a dead predecessor.
  Id128 identity{};
  bool read_only = false;
  uint64_t generation = 0;  // of a writer: see last_writer.h
  // The guests of all earlier writers are in the volume's GuestRecord, and this one records its own. So if it dies
  // before it has stored that record, no guest loses its disk.
  bool guests_are_recorded = false;
  // For people.
  std::string host{};
  std::string socket{};

  bool operator==(const DirectClient&) const = default;
  // Invariant: a slot has at most one session. All writers of a volume have the same slot.
  Id128 slot() const { return read_only ? identity : volume; }
  std::string name() const;
  // Whether the slot's session may be fenced for this client. Errors: already_exists (its holder may be alive),
  // permission_denied (it has replaced this client), busy (it is about to leave for this client).
  Result<void> check_succeeds(const DirectClient& holder, bool is_handover) const;

  std::string encode() const;
  static Result<DirectClient> decode(std::string_view bytes);
};

// Whether a cluster that has so many other direct clients takes one more.
Result<void> check_direct_admission(size_t sessions);
// The slot is taken, or the limit is reached.
constexpr bool is_direct_refusal(Errc code) {
  return code == Errc::already_exists || code == Errc::permission_denied || code == Errc::too_large;
}

}  // namespace cairn::block
