// Output: what a connection has to say, in order. Everything that is queued in one round of the reactor leaves with one
// send, payload from where it lies.
//
// What an initiator doesn't take is bounded: payload by the memory that its commands may have (TaskSet), everything
// else by wait_for_room(), which keeps the connection from reading more requests.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "base/metrics.h"
#include "gateway/iscsi/command_window.h"
#include "gateway/iscsi/pdu.h"
#include "mem/buf_chain.h"
#include "mem/client_memory.h"
#include "mem/zero_copy.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/stream.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::iscsi {

class Output {
 public:
  // `window` is told to the initiator with each PDU.
  Output(Loop& loop, Stream& stream, const CommandWindow& window, Counter& sent)
      : loop_(loop), stream_(stream), window_(&window), sent_(sent), wake_(loop), sent_some_(loop) {}
  void set_window(const CommandWindow& window) { window_ = &window; }

  // From the next PDU on.
  void set_digests(bool header, bool data) {
    header_digest_ = header;
    data_digest_ = data;
  }
  void set_stat_sn(uint32_t next) { stat_sn_ = next; }
  uint32_t stat_sn() const { return stat_sn_; }
  bool is_idle() const { return queued_.empty() && !is_sending_; }
  // While it is paused, it does not touch the stream. It must be idle before.
  void set_paused(bool paused) {
    paused_ = paused;
    wake_.set();
  }

  // Whether a PDU has a number of its own (StatSN), only shows the next one, or has none.
  enum class Number : uint8_t { own, shown, none };

  template <typename Pdu>
  void add(const Pdu& pdu, Number number, std::vector<uint8_t> bytes = {}) {
    queue(as<AnswerPdu>(pdu), number, std::move(bytes), {}, {});
  }
  // `units` go back to the given semaphore when it is sent.
  struct Grant {
    Semaphore* owner = nullptr;
    uint64_t units = 0;
    mem::ClientMemory::Grant memory{};
  };
  template <typename Pdu>
  void add(const Pdu& pdu, Number number, mem::BufChain data, Grant grant) {
    queue(as<AnswerPdu>(pdu), number, {}, std::move(data), std::move(grant));
  }

  bool is_crowded() const { return waiting_bytes_ > kMaxWaiting; }
  Task<Result<void>> wait_for_room(CancelToken token);

  // Sends until finish(), or until it fails: the peer takes nothing for `patience`.
  Task<Result<void>> run(Duration patience, CancelToken token, mem::ZeroCopy* zero_copy = nullptr);
  // After what is queued.
  void finish() {
    finishing_ = true;
    wake_.set();
  }

 private:
  struct Item {
    std::array<std::byte, kHeaderBytes + 4> head;
    size_t head_bytes;
    std::vector<uint8_t> bytes;
    mem::BufChain data;
    std::array<std::byte, 8> tail;  // padding and digest
    size_t tail_bytes;
    Grant grant;
  };
  static constexpr size_t kMaxWaiting = 1024 * 1024;

  void queue(AnswerPdu pdu, Number number, std::vector<uint8_t> bytes, mem::BufChain data, Grant grant);
  size_t gather(const std::vector<Item>& items, size_t first);

  Loop& loop_;
  Stream& stream_;
  const CommandWindow* window_;
  Counter& sent_;
  bool header_digest_ = false;
  bool data_digest_ = false;
  uint32_t stat_sn_ = 0;
  std::vector<Item> queued_;
  std::vector<iovec> vectors_;
  size_t waiting_bytes_ = 0;  // without payload
  bool finishing_ = false;
  bool is_sending_ = false;
  bool paused_ = false;
  Event wake_;
  Event sent_some_;
};

}  // namespace cairn::iscsi
