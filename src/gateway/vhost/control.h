// Control: validates the messages of one front end, and applies them to its device.
#pragma once

#include <bitset>
#include <optional>

#include "gateway/vhost/device.h"
#include "gateway/vhost/message.h"

namespace cairn::vhost {

class Control {
 public:
  // `device` outlives it.
  explicit Control(Device& device);
  Control(const Control&) = delete;
  Control& operator=(const Control&) = delete;

  // One at a time. Returns the reply, if there is one. After an error the connection must end.
  Task<Result<std::optional<Message>>> handle(Message request);
  // Tells the front end to read the configuration again, unless it knows the volume's size.
  void announce_size();
  // Before handle(): the front end has sent nothing for `idle` before this request.
  void note_idle_time(const Message& request, Duration idle);

 private:
  // All but get_vring_base and set_vring_enable, which wait.
  Result<void> apply(Message& request, Message& reply);
  Result<void> set_features(const Message& request);
  Result<void> set_memory(Message& request);
  void recognize_guest(int memory_fd);
  Result<void> save_ticket(block::GuestTicket ticket);
  Result<void> start_queue(uint32_t index, Fd kick);
  Result<void> set_dirty_log(Message& request);
  Result<void> set_queue_value(const Message& request);
  Result<void> set_queue_fd(Message& request);
  Result<void> get_config(const Message& request, Message& reply);
  Result<void> create_inflight_log(const Message& request, Message& reply);
  Result<void> set_inflight_log(Message& request);

  Device& device_;
  uint64_t protocol_features_ = 0;
  Fd backend_channel_;
  // The two places of the guest's ticket.
  Fd memory_file_;
  Fd inflight_file_;
  InflightArea inflight_area_;
  std::bitset<kMaxQueues> started_queues_;  // on this connection
  bool has_ticket_from_memory_ = false;     // It overrides the ticket in the in-flight log.
  bool is_start_delayed_ = false;           // The queues did not start as part of the reconnection.
  // 0 at first: QEMU doesn't read the configuration when it reconnects, and the size may have changed meanwhile.
  uint64_t known_sectors_ = 0;
  uint64_t announced_sectors_ = 0;
};

}  // namespace cairn::vhost
