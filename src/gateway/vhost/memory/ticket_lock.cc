#include "gateway/vhost/memory/ticket_lock.h"

#include <fcntl.h>

#include <array>
#include <bit>
#include <cerrno>

namespace cairn::vhost {
namespace {

constexpr off_t kFirstLockOffset = off_t{1} << 62;
constexpr off_t kLockSlotBytes = off_t{1} << 32;
constexpr uint64_t kLockSlotPairs = uint64_t{1} << 29;

off_t lock_offset_of(Id128 volume) {
  const auto halves = std::bit_cast<std::array<uint64_t, 2>>(volume);
  return kFirstLockOffset + static_cast<off_t>((halves[0] ^ halves[1]) % kLockSlotPairs) * 2 * kLockSlotBytes;
}

struct flock lock_range(int16_t type, off_t offset, off_t bytes) {
  return {.l_type = type, .l_whence = SEEK_SET, .l_start = offset, .l_len = bytes, .l_pid = 0};
}

std::optional<uint64_t> load_lock_number(int fd, off_t offset) {
  struct flock found = lock_range(F_WRLCK, offset, 1);
  // F_OFD_GETLK would not report the locks of this description.
  if (::fcntl(fd, F_GETLK, &found) != 0 || found.l_type != F_RDLCK || found.l_start != offset) return std::nullopt;
  return static_cast<uint64_t>(found.l_len - 1);
}

Result<void> store_lock_number(int fd, off_t offset, uint64_t number) {
  // Locks that touch would merge.
  if (number >= uint64_t{kLockSlotBytes - 1}) return Error(Errc::too_large, "the ticket is too large");
  const auto bytes = static_cast<off_t>(number + 1);
  struct flock held = lock_range(F_RDLCK, offset, bytes);
  struct flock rest = lock_range(F_UNLCK, offset + bytes, kLockSlotBytes - bytes);
  if (::fcntl(fd, F_OFD_SETLK, &held) == 0 && ::fcntl(fd, F_OFD_SETLK, &rest) == 0) return {};
  return error_from_errno(errno, "lock the guest's memory file");
}

}  // namespace

std::optional<block::GuestTicket> load_ticket_lock(int memory_fd, Id128 volume) {
  const auto generation = load_lock_number(memory_fd, lock_offset_of(volume));
  const auto sequence = load_lock_number(memory_fd, lock_offset_of(volume) + kLockSlotBytes);
  if (!generation || !sequence) return std::nullopt;
  return block::GuestTicket{*generation, *sequence};
}

Result<void> store_ticket_lock(int memory_fd, Id128 volume, block::GuestTicket ticket) {
  TRY(store_lock_number(memory_fd, lock_offset_of(volume), ticket.generation));
  return store_lock_number(memory_fd, lock_offset_of(volume) + kLockSlotBytes, ticket.sequence);
}

}  // namespace cairn::vhost
