// What tests of the iSCSI server stand on: a loop whose time they move, volumes in memory, and an initiator that sends
// whatever PDUs it is told to.
#pragma once

#include <cstring>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/metrics.h"
#include "base/rng.h"
#include "block/testing/memory_volume.h"
#include "gateway/iscsi/pdu.h"
#include "gateway/iscsi/server.h"
#include "gateway/iscsi/text.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/scope.h"
#include "reactor/stream.h"
#include "reactor/testing/test_loop.h"

namespace cairn::iscsi::testing {

inline constexpr std::string_view kIqn = "iqn.1993-08.org.debian:01:test";
inline constexpr std::string_view kTarget = "iqn.2026-12.io.cairn:disks";
inline constexpr uint64_t kVolumeBytes = 8 << 20;

class Rig {
 public:
  explicit Rig(Options options = {}, size_t arena_bytes = size_t{16} << 20) : arena_(*mem::Arena::create(arena_bytes)) {
    pool = std::make_unique<mem::Pool>(loop, registry, arena_.memory(), 0);
    for (const uint8_t number : {uint8_t{1}, uint8_t{2}}) {
      block::VolumeInfo info{.id = {}, .name = "v", .bytes = kVolumeBytes, .block_bytes = 512};
      info.id.bytes.fill(number);
      volumes.push_back(std::make_shared<block::MemoryVolume>(loop, *pool, info));
    }
    export_volumes({});
    server = std::make_unique<Server>(
        Server::Context{.loop = loop, .pool = *pool, .registry = registry, .exports = exports, .secrets = rng_},
        options);
  }
  ~Rig() {
    (void)loop.run(&Rig::stop, this);
    server.reset();
  }

  void export_volumes(std::vector<block::HostEntry> hosts, size_t count = 2) {
    block::Target target{.name = "disks", .hosts = std::move(hosts)};
    for (size_t i = 0; i < count; ++i) target.volumes[static_cast<uint32_t>(i + 1)] = volumes[i];
    exports.set(std::move(target));
  }
  // A round of whatever is ready, and a little time.
  void pump() {
    loop.run_ready_only();
    loop.advance(microseconds(20));
  }

  TestLoop loop;
  Registry registry;
  block::MemoryExports exports;
  std::vector<std::shared_ptr<block::MemoryVolume>> volumes;

 private:
  static Task<int> stop(Rig* rig) {
    co_await rig->server->stop({});
    co_return 0;
  }

  SeededRng rng_{7};
  mem::Arena arena_;

 public:
  std::unique_ptr<mem::Pool> pool;
  std::unique_ptr<Server> server;
};

class Initiator {
 public:
  explicit Initiator(Rig& rig, block::Origin from = block::Origin::trusted) : rig_(rig), scope_(rig.loop) {
    auto [ours, theirs] = make_pipe(rig.loop, size_t{1} << 20);
    stream_ = std::move(ours);
    rig.server->serve(std::move(theirs), from);
    scope_.spawn(&Initiator::receive, this);
  }
  ~Initiator() {
    stream_->close();
    scope_.cancel();
    while (scope_.running() > 0) rig_.pump();
  }

  struct Reply {
    AnswerPdu pdu;
    std::string data;
    Opcode kind() const { return static_cast<Opcode>(pdu.opcode & 0x3f); }
  };

  template <typename Pdu>
  void send(Pdu pdu, std::string_view data = {}) {
    pdu.data_bytes = static_cast<uint32_t>(data.size());
    send_as_is(pdu, data);
  }
  // With whatever length it claims.
  template <typename Pdu>
  void send_as_is(const Pdu& pdu, std::string_view data = {}) {
    send_bytes(encode(pdu, data));
  }
  template <typename Pdu>
  std::string encode(const Pdu& pdu, std::string_view data) const {
    std::string bytes(reinterpret_cast<const char*>(&pdu), sizeof pdu);
    if (digests) put_digest(bytes, bytes);
    std::string padded(data);
    padded.resize(data.size() + padding_of(data.size()));
    bytes += padded;
    if (digests && !data.empty()) put_digest(bytes, padded);
    return bytes;
  }
  void send_bytes(std::string bytes) { scope_.spawn(&Initiator::send_all, this, std::move(bytes)); }

  // The next PDU; none within some time, or when the connection has ended.
  std::optional<Reply> next() {
    for (int i = 0; i < 500; ++i) {
      if (auto reply = parse()) {
        exp_stat_sn = reply->pdu.stat_sn + 1;
        return reply;
      }
      if (closed_) return std::nullopt;
      rig_.pump();
    }
    return std::nullopt;
  }
  bool is_closed() {
    while (next()) {
    }
    return closed_;
  }

  // --- What honest initiators do ---

  static std::string text(const std::vector<std::pair<std::string, std::string>>& pairs) {
    std::string all;
    for (const auto& [key, value] : pairs) append_text(all, key, value);
    return all;
  }
  // Logs in for discovery, and asks for all targets.
  std::optional<Reply> discover(const std::string& name = std::string(kIqn)) {
    send(login_pdu(), text({{"InitiatorName", name}, {"SessionType", "Discovery"}}));
    if (!next()) return std::nullopt;
    send(RequestPdu{.opcode = 0x04, .flags = kFinal, .task_tag = 2, .target_tag = kNoTag, .cmd_sn = cmd_sn},
         text({{"SendTargets", "All"}}));
    return next();
  }
  LoginPdu login_pdu(uint8_t flags = 0x87) {
    return {.opcode = 0x43, .flags = flags, .isid = isid, .task_tag = 1, .cmd_sn = cmd_sn, .exp_stat_sn = exp_stat_sn};
  }
  // Straight to the full feature phase. `more` goes into the negotiation.
  std::optional<Reply> login(const std::vector<std::pair<std::string, std::string>>& more = {},
                             std::string_view target = kTarget) {
    std::vector<std::pair<std::string, std::string>> pairs = {
        {"InitiatorName", std::string(kIqn)}, {"TargetName", std::string(target)}, {"SessionType", "Normal"}};
    pairs.insert(pairs.end(), more.begin(), more.end());
    send(login_pdu(), text(pairs));
    return next();
  }

  ScsiCommandPdu command(std::vector<uint8_t> cdb, uint8_t direction = 0, uint32_t expected = 0, uint64_t lun = 0) {
    ScsiCommandPdu pdu{.opcode = static_cast<uint8_t>(Opcode::scsi_command),
                       .flags = static_cast<uint8_t>(kFinal | direction),
                       .lun = lun << 48,
                       .task_tag = ++tag,
                       .expected_bytes = expected,
                       .cmd_sn = cmd_sn++,
                       .exp_stat_sn = exp_stat_sn};
    std::copy(cdb.begin(), cdb.end(), pdu.cdb.begin());
    return pdu;
  }
  std::optional<Reply> read(std::vector<uint8_t> cdb, uint32_t expected, uint64_t lun = 0) {
    send(command(std::move(cdb), ScsiCommandPdu::kRead, expected, lun));
    return next();
  }
  // Takes the unit attentions of a new session.
  void settle() {
    for (uint64_t lun : {0, 1}) {
      send(command({0x00}, 0, 0, lun));
      (void)next();
    }
  }

  bool digests = false;
  bool deaf = false;  // takes nothing from now on
  uint64_t isid = 0x00023d000001;
  uint32_t cmd_sn = 100;
  uint32_t exp_stat_sn = 0;
  uint32_t tag = 10;

 private:
  static void put_digest(std::string& to, std::string_view covered) {
    const Le32 crc = crc32c(covered.data(), covered.size());
    to.append(reinterpret_cast<const char*>(&crc), sizeof crc);
  }

  Task<void> send_all(std::string bytes) {
    // One at a time.
    while (sending_) (void)co_await rig_.loop.yield();
    sending_ = true;
    (void)co_await stream_->send_all(std::as_bytes(std::span(bytes)), scope_.token());
    sending_ = false;
  }
  Task<void> receive() {
    std::vector<std::byte> room(65536);
    while (!deaf) {
      const auto got = co_await stream_->recv(room, scope_.token());
      if (!got || *got == 0) break;
      received_.append(reinterpret_cast<const char*>(room.data()), *got);
    }
    closed_ = !deaf;
  }
  std::optional<Reply> parse() {
    if (received_.size() < kHeaderBytes) return std::nullopt;
    Reply reply;
    std::memcpy(&reply.pdu, received_.data(), kHeaderBytes);
    const size_t digest = digests ? 4 : 0;
    const size_t size = reply.pdu.data_bytes;
    const size_t end = kHeaderBytes + digest + size + padding_of(size) + (size > 0 ? digest : 0);
    if (received_.size() < end) return std::nullopt;
    reply.data = received_.substr(kHeaderBytes + digest, size);
    received_.erase(0, end);
    return reply;
  }

  Rig& rig_;
  std::unique_ptr<Stream> stream_;
  std::string received_;
  bool closed_ = false;
  bool sending_ = false;
  Scope scope_;
};

}  // namespace cairn::iscsi::testing
