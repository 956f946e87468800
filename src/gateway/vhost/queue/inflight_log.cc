#include "gateway/vhost/queue/inflight_log.h"

#include <cerrno>

#include "mem/memfd.h"

namespace cairn::vhost {
namespace {

struct InflightHeader {
  uint64_t version = 0x31'4e'52'49'41'43;  // "CAIRN1"
  Id128 volume{};

  bool operator==(const InflightHeader&) const = default;
};
static_assert(sizeof(InflightHeader) == 24);
static_assert(sizeof(block::GuestTicket) == 16);

size_t inflight_bytes(uint32_t queues) { return sizeof(InflightHeader) + queues * sizeof(InflightQueue); }

}  // namespace

std::vector<uint16_t> InflightQueue::recover(uint16_t used_index, uint16_t queue_size) {
  // The last daemon died between completing() and completed(), and the driver has seen the completion.
  if (load_shared(used_index_) != used_index) completed(load_shared(last_head_) % kMaxQueueSize, used_index);
  if (load_shared(last_head_) == kNeverStarted) store_shared<uint16_t>(last_head_, 0);
  std::vector<uint16_t> heads;
  for (uint16_t head = 0; head < queue_size; ++head) {
    if (load_shared(marks_.at(head)) != 0) heads.push_back(head);
  }
  return heads;
}

Result<Fd> InflightLog::create(InflightArea& area, Id128 volume) {
  if (area.queue_count > kMaxQueues) return Error(Errc::protocol_error, "the in-flight log has too many queues");
  area.bytes = inflight_bytes(area.queue_count);
  area.file_offset = 0;
  const InflightHeader header{.volume = volume};
  const std::vector<InflightQueue> queues(area.queue_count);
  const size_t queue_bytes = queues.size() * sizeof(InflightQueue);
  Fd file = mem::make_memfd("cairn-inflight");
  if (!file || ::pwrite(file.get(), queues.data(), queue_bytes, sizeof header) != static_cast<ssize_t>(queue_bytes) ||
      ::pwrite(file.get(), &header, sizeof header, 0) != sizeof header) {
    return error_from_errno(errno, "creating the in-flight log");
  }
  return file;
}

Result<InflightLog> InflightLog::open(int fd, const InflightArea& area, BusFault& fault) {
  if (area.file_offset % alignof(InflightHeader) != 0) {
    return Error(Errc::protocol_error, "the in-flight log is misaligned");
  }
  InflightLog opened;
  TRY(opened.mapping_, SharedMapping::map(fd, area.file_offset, area.bytes, fault));
  return opened;
}

std::optional<block::GuestTicket> InflightLog::load_ticket(int fd, const InflightArea& area) {
  block::GuestTicket ticket;
  const ssize_t bytes = ::pread(fd, &ticket, sizeof ticket, static_cast<off_t>(area.file_offset + area.bytes));
  return bytes == sizeof ticket ? std::optional(ticket) : std::nullopt;
}

Result<void> InflightLog::store_ticket(int fd, const InflightArea& area, block::GuestTicket ticket) {
  if (::pwrite(fd, &ticket, sizeof ticket, static_cast<off_t>(area.file_offset + area.bytes)) == sizeof ticket)
    return {};
  return error_from_errno(errno, "extending the in-flight log");
}

Result<InflightQueue*> InflightLog::queue(uint32_t index, Id128 volume) const {
  const std::span<std::byte> bytes = mapping_->bytes();
  if (bytes.size() < inflight_bytes(index + 1)) return Error(Errc::protocol_error, "the in-flight log is too small");
  if (*reinterpret_cast<const InflightHeader*>(bytes.data()) != InflightHeader{.volume = volume}) {
    return Error(Errc::condition_failed, "the guest was using another volume on this socket; serve that one again");
  }
  return reinterpret_cast<InflightQueue*>(&bytes[inflight_bytes(index)]);
}

}  // namespace cairn::vhost
