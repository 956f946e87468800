#include "gateway/vhost/control.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <utility>

#include "base/log.h"
#include "gateway/vhost/memory/ticket_lock.h"

namespace cairn::vhost {
namespace {

constexpr uint64_t kOfferedProtocol = kProtocolMultiQueue | kProtocolSharedLog | kProtocolReplyAck |
                                      kProtocolBackendRequests | kProtocolConfig | kProtocolInflight;
// When QEMU reconnects, it starts the queues in the same call as the handshake, or else when its guest resumes.
constexpr Duration kDelayedStartTime = seconds(1);

template <typename T>
Result<T> read_for_queue(const Message& request) {
  TRY(const T value, request.read<T>());
  if (value.index < kMaxQueues) return value;
  return Error(Errc::protocol_error, fmt::format("there is no queue {}; the limit is {}", value.index, kMaxQueues));
}

Result<Fd> take_fd(Message& request) {
  if (request.fds.size() != 1) return Error(Errc::protocol_error, "it needs one file descriptor");
  return std::move(request.fds.front());
}

// A file or a closed pipe is always readable, and the reactor would never sleep.
Result<Fd> take_eventfd(Message& request) {
  TRY(Fd event, take_fd(request));
  struct statfs home{};
  if (::fstatfs(event.get(), &home) != 0 || home.f_type != ANON_INODE_FS_MAGIC ||
      ::fcntl(event.get(), F_SETFL, O_NONBLOCK) != 0) {
    return Error(Errc::protocol_error, "its file descriptor is not an eventfd");
  }
  return event;
}

}  // namespace

Control::Control(Device& device) : device_(device) {
  device_.disk().guest().save = [this](block::GuestTicket ticket) { return save_ticket(ticket); };
}

Task<Result<std::optional<Message>>> Control::handle(Message request) {
  Message reply{.header = {.request = request.header.request, .flags = Header::kVersion1 | Header::kReply}};
  if (Request{request.header.request} == Request::get_vring_base) {
    CO_TRY(VringState state, read_for_queue<VringState>(request));
    state.number = co_await device_.stop(state.index);
    // A front end ignores an announcement that crosses the stop.
    announced_sectors_ = known_sectors_;
    reply.append(state);
  } else if (Request{request.header.request} == Request::set_vring_enable) {
    CO_TRY(const VringState state, read_for_queue<VringState>(request));
    co_await device_.set_enabled(state.index, state.number != 0);
  } else {
    CO_TRY(apply(request, reply));
  }
  // Also without REPLY_ACK: QEMU 7.2 skips the negotiation when it reconnects while its guest is paused.
  const bool wants_ack = (request.header.flags & Header::kNeedReply) != 0;
  if (reply.payload.empty() && wants_ack) reply.append(uint64_t{0});
  co_return reply.payload.empty() ? std::nullopt : std::optional(std::move(reply));
}

void Control::note_idle_time(const Message& request, Duration idle) {
  // A start begins with this message.
  if (Request{request.header.request} == Request::set_features && idle >= kDelayedStartTime) is_start_delayed_ = true;
}

Result<void> Control::apply(Message& request, Message& reply) {
  const auto respond = [&reply](uint64_t value) {
    reply.append(value);
    return Result<void>{};
  };
  switch (Request{request.header.request}) {
    case Request::get_features:
      return respond(device_.offered_features());
    case Request::get_protocol_features:
      return respond(kOfferedProtocol);
    case Request::get_queue_num:
      return respond(kMaxQueues);
    case Request::set_features:
    case Request::set_protocol_features:
      return set_features(request);
    case Request::set_owner:
    case Request::reset_owner:
    case Request::set_config:  // No field is writable, but QEMU passes on what a guest writes.
      return {};
    case Request::set_mem_table:
      return set_memory(request);
    case Request::set_log_base:
      TRY(set_dirty_log(request));
      return respond(0);
    case Request::set_vring_num:
    case Request::set_vring_addr:
    case Request::set_vring_base:
      return set_queue_value(request);
    case Request::set_vring_kick:
    case Request::set_vring_call:
    case Request::set_vring_err:
      return set_queue_fd(request);
    case Request::set_backend_req_fd: {
      TRY(backend_channel_, take_fd(request));
      return {};
    }
    case Request::get_config:
      return get_config(request, reply);
    case Request::get_inflight_fd:
      return create_inflight_log(request, reply);
    case Request::set_inflight_fd:
      return set_inflight_log(request);
    default:
      return Error(Errc::protocol_error, "it is not supported; this socket is for a vhost-user-blk device");
  }
}

Result<void> Control::set_features(const Message& request) {
  TRY(const auto features, request.read<uint64_t>());
  // QEMU passes on all that the guest has accepted, also what QEMU implements itself. These change the rings.
  constexpr uint64_t kIommuAndPackedRings = uint64_t{3} << 33;
  const bool of_protocol = Request{request.header.request} == Request::set_protocol_features;
  if (const uint64_t unknown = features & (of_protocol ? ~kOfferedProtocol : kIommuAndPackedRings); unknown != 0) {
    return Error(Errc::protocol_error, fmt::format("the features {:#x} were not offered", unknown));
  }
  if (of_protocol) {
    protocol_features_ = features;
  } else {
    device_.set_features(features);
  }
  return {};
}

Result<void> Control::set_memory(Message& request) {
  TRY(const auto table, request.read<MemoryTable>());
  if (table.region_count != request.fds.size()) {
    return Error(Errc::protocol_error, "it needs one file descriptor for each memory region");
  }
  auto memory = std::make_shared<GuestMemory>();
  for (size_t i = 0; i < request.fds.size(); ++i) {
    TRY(const auto region, request.read<MemoryRegion>(sizeof table + i * sizeof(MemoryRegion)));
    TRY(memory->add(region, request.fds[i].get(), device_.fault()));
  }
  if (device_.disk().guests() != nullptr && !request.fds.empty()) {
    memory_file_ = std::move(request.fds.front());
    recognize_guest(memory_file_.get());
  }
  device_.set_memory(std::move(memory));
  return {};
}

void Control::recognize_guest(int memory_fd) {
  Disk& disk = device_.disk();
  // QEMU reads the configuration first if the disk is newly plugged in, and then it counts as a new guest.
  if (const auto ticket = load_ticket_lock(memory_fd, disk.id()); ticket && known_sectors_ == 0) {
    disk.set_ticket(*ticket);
    has_ticket_from_memory_ = true;
  } else if (const Result<void> stored = store_ticket_lock(memory_fd, disk.id(), disk.ticket()); !stored) {
    LOG(warn, "this guest will count as new if it resets its disk while disconnected: {}", stored.error().message());
  }
}

Result<void> Control::save_ticket(block::GuestTicket ticket) {
  const Id128 volume = device_.disk().id();
  if (memory_file_ && load_ticket_lock(memory_file_.get(), volume))
    TRY(store_ticket_lock(memory_file_.get(), volume, ticket));
  if (inflight_file_) TRY(InflightLog::store_ticket(inflight_file_.get(), inflight_area_, ticket));
  return {};
}

Result<void> Control::start_queue(uint32_t index, Fd kick) {
  Disk& disk = device_.disk();
  // QEMU doesn't migrate the in-flight log, and `loadvm` discards it. Such a guest's memory may be older than the
  // volume, so it loses its ticket and must match an offer. That comes first, since the start updates the log.
  if (disk.guests() != nullptr && device_.is_restored(index)) {
    TRY(disk.guest().replace_ticket(block::GuestTicket::migrated(0)));
  }
  device_.start(index, std::move(kick));
  if (disk.guests() == nullptr) return {};
  const bool resumes = started_queues_.test(index);
  started_queues_.set(index);
  const bool is_fresh = device_.stamp_if_unused(index);
  // Without an in-flight log, is_restored() can't tell.
  const bool may_be_copy = disk.ticket() == block::GuestTicket::pending() && !inflight_file_ && !resumes;
  if ((disk.ticket().is_migrated() || may_be_copy) && !is_fresh && device_.is_running())
    TRY(disk.guest().replace_ticket(device_.migration_ticket()));
  // A fresh ring proves that the guest has run since its last offer. Otherwise, if the front end has only
  // reconnected, its guest may be paused. A stall can delay a start too, so that counts only for a copy, which must
  // still match the offer.
  const bool copy_resumes = is_start_delayed_ && disk.ticket().is_migrated();
  if (is_fresh || resumes || copy_resumes || known_sectors_ != 0) device_.claim_volume(index);
  return {};
}

Result<void> Control::set_dirty_log(Message& request) {
  TRY(const auto area, request.read<LogArea>());
  TRY(const Fd file, take_fd(request));
  TRY(auto mapping, SharedMapping::map(file.get(), area.file_offset, area.bytes, device_.fault()));
  device_.set_dirty_log(DirtyLog(std::move(mapping)));
  return {};
}

Result<void> Control::set_queue_value(const Message& request) {
  const Request type{request.header.request};
  if (type == Request::set_vring_addr) {
    TRY(const VringAddresses addresses, read_for_queue<VringAddresses>(request));
    device_.layout(addresses.index).addresses = addresses;
    return {};
  }
  TRY(const VringState state, read_for_queue<VringState>(request));
  if (type == Request::set_vring_num) device_.layout(state.index).size = state.number;
  if (type == Request::set_vring_base) device_.layout(state.index).next_available = static_cast<uint16_t>(state.number);
  return {};
}

Result<void> Control::set_queue_fd(Message& request) {
  const Request type{request.header.request};
  TRY(const auto value, request.read<uint64_t>());
  const auto index = static_cast<uint32_t>(value % kMaxQueues);
  // A driver may poll for completions, but this device sleeps, and needs kicks.
  const bool is_absent = (value & kVringWithoutFd) != 0 && type != Request::set_vring_kick;
  TRY(Fd event, is_absent ? Result<Fd>(Fd()) : take_eventfd(request));
  if (type == Request::set_vring_kick) {
    // Not only at the first kick: the guest may have kicked the last daemon.
    TRY(start_queue(index, std::move(event)));
  } else if (type == Request::set_vring_call) {
    device_.set_call_fd(index, std::move(event));
  } else {
    device_.set_error_fd(index, std::move(event));
  }
  return {};
}

Result<void> Control::get_config(const Message& request, Message& reply) {
  TRY(const auto range, request.read<ConfigRange>());
  if (uint64_t{range.offset} + range.bytes > kMaxConfigBytes) {
    return Error(Errc::protocol_error, "it reads beyond the configuration space");
  }
  const BlockConfig config = device_.disk().config();
  std::string space(reinterpret_cast<const char*>(&config), sizeof config);
  space.resize(kMaxConfigBytes);
  reply.append(range);
  reply.payload.append(space, range.offset, range.bytes);
  if (range.offset == 0) known_sectors_ = announced_sectors_ = config.sectors;
  return {};
}

Result<void> Control::create_inflight_log(const Message& request, Message& reply) {
  TRY(auto area, request.read<InflightArea>());
  TRY(reply.fds.emplace_back(), InflightLog::create(area, device_.disk().id()));
  // A reset gives no new ticket: a guest that resumes from suspend resets its disk, and keeps its page cache.
  if (device_.disk().guests() != nullptr)
    TRY(InflightLog::store_ticket(reply.fds.back().get(), area, device_.disk().ticket()));
  reply.append(area);
  return {};
}

Result<void> Control::set_inflight_log(Message& request) {
  if (device_.is_running()) return Error(Errc::protocol_error, "the in-flight log is replaced while queues run");
  TRY(const auto area, request.read<InflightArea>());
  TRY(Fd file, take_fd(request));
  TRY(InflightLog inflight, InflightLog::open(file.get(), area, device_.fault()));
  Disk& disk = device_.disk();
  // The log of another volume stays as it is, and no queue starts with it.
  if (disk.guests() != nullptr && !has_ticket_from_memory_ && inflight.queue(0, disk.id())) {
    std::optional<block::GuestTicket> ticket = InflightLog::load_ticket(file.get(), area);
    if (!ticket) TRY(InflightLog::store_ticket(file.get(), area, ticket.emplace(disk.guests()->issue_late())));
    disk.set_ticket(*ticket);
  }
  inflight_file_ = inflight.queue(0, disk.id()) ? std::move(file) : Fd();
  inflight_area_ = area;
  device_.set_inflight_log(std::move(inflight));
  return {};
}

void Control::announce_size() {
  // A suspended device must send nothing.
  if (!backend_channel_ || (protocol_features_ & kProtocolConfig) == 0 || !device_.is_running()) return;
  if (device_.disk().guests() != nullptr && device_.disk().guests()->is_on_standby()) return;
  const uint64_t sectors = device_.disk().config().sectors;
  if (std::exchange(announced_sectors_, sectors) == sectors) return;
  (void)send_message(backend_channel_.get(), {.header = {.request = kBackendConfigChange}});
}

}  // namespace cairn::vhost
