// A copy of a guest's ticket that outlasts a device reset, which discards the in-flight log.
//
// It is the length of two read locks far beyond the end of the guest's memory file, at offsets that depend on the
// volume. They belong to the front end's open file description, so they outlive the daemon and end with the guest.
#pragma once

#include <optional>

#include "base/id.h"
#include "base/status.h"
#include "block/guest_ticket.h"

namespace cairn::vhost {

std::optional<block::GuestTicket> load_ticket_lock(int memory_fd, Id128 volume);
Result<void> store_ticket_lock(int memory_fd, Id128 volume, block::GuestTicket ticket);

}  // namespace cairn::vhost
