#include "tools/bench/nfs_load.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/rng.h"
#include "base/time.h"
#include "tools/bench/nfs_wire.h"
#include "tools/srpc/cpu_time.h"

namespace cairn::bench {
namespace {

constexpr Duration kNfsOperationTime = seconds(60);
constexpr Duration kSupervisionInterval = milliseconds(100);
constexpr uint32_t kListingBytes = 32 << 10;
constexpr size_t kResultHeadBytes = 512;

class NfsRunner {
 public:
  NfsRunner(OncConnection& connection, const NfsLoad& load, NfsMeasured& measured)
      : connection_(connection), load_(load), measured_(measured), slots_(load.depth), random_(SystemRng().next()) {
    ASSERT(load.depth <= kMaxNfsDepth);
    ASSERT(load.items > 0);
    // Random, in case the server compresses.
    if (load.operation == NfsOperation::write) data_.resize(load.block_bytes);
    std::ranges::generate(data_, [this] { return static_cast<char>(random_.next()); });
  }

  Result<void> run() {
    const Time start = clock_.now();
    const int64_t cpu_us = srpc::tools::process_cpu_us();
    const bool timed = load_.order == NfsLoad::Order::random || load_.order == NfsLoad::Order::sequential;
    end_ = timed ? start + nanoseconds(static_cast<int64_t>(load_.seconds * 1e9)) : Time::never();
    for (size_t tag = 0; tag < slots_.size(); ++tag) start_next(static_cast<uint8_t>(tag), start);
    for (Time supervised = start; in_flight_ > 0;) {
      TRY(connection_.flush());
      TRY(connection_.read_more(load_.sleeps));
      TRY(take_replies());
      if (clock_.now() - supervised < kSupervisionInterval) continue;
      supervised = clock_.now();
      TRY(supervise(supervised));
    }
    measured_.seconds = (clock_.now() - start).seconds();
    measured_.cpu_us = static_cast<double>(srpc::tools::process_cpu_us() - cpu_us);
    if (failure_) return *std::move(failure_);
    return {};
  }

 private:
  struct Slot {
    bool in_flight = false;
    bool postponed = false;  // The server has asked for the call to be sent again later.
    Time began;
    uint32_t procedure = 0;
    std::string arguments;
    // Where its listing goes on.
    uint64_t cookie = 0;
    uint64_t verifier = 0;
  };

  std::string_view name() const { return nfs_operation_name(load_.operation); }

  std::optional<uint64_t> next_item() {
    const uint64_t started = measured_.started;
    if (load_.order == NfsLoad::Order::random) return random_.below(load_.items);
    if (load_.order == NfsLoad::Order::sequential) return started % load_.items;
    if (started == load_.items) return std::nullopt;
    return load_.order == NfsLoad::Order::once_up ? started : load_.items - 1 - started;
  }

  std::pair<uint32_t, std::string> first_call(const Slot& slot, uint64_t item) const {
    const uint32_t bytes = load_.block_bytes;
    const auto on_handle = [this] { return std::move(XdrWriter().opaque(load_.handle)); };
    switch (load_.operation) {
      case NfsOperation::read:
        return {nfs3::kRead, on_handle().u64(item * bytes).u32(bytes).take()};
      case NfsOperation::write:
        return {nfs3::kWrite, on_handle().u64(item * bytes).u32(bytes).u32(nfs3::kFileSync).u32(bytes).take()};
      case NfsOperation::create:
        return {nfs3::kCreate, nfs3::create_arguments(load_.handle, numbered_file_name(item))};
      case NfsOperation::lookup:
      case NfsOperation::stat:
        return {nfs3::kLookup, nfs3::name_arguments(load_.handle, numbered_file_name(item))};
      case NfsOperation::readdir:
        return {nfs3::kReadDir, on_handle().u64(slot.cookie).u64(slot.verifier).u32(kListingBytes).take()};
      case NfsOperation::readdirplus:
        return {nfs3::kReadDirPlus,
                on_handle().u64(slot.cookie).u64(slot.verifier).u32(kListingBytes).u32(kListingBytes).take()};
      case NfsOperation::unlink:
        return {nfs3::kRemove, nfs3::name_arguments(load_.handle, numbered_file_name(item))};
    }
    std::unreachable();
  }

  void send(uint8_t tag) { connection_.add(tag, slots_[tag].procedure, slots_[tag].arguments, data_); }

  void start_next(uint8_t tag, Time now) {
    const std::optional<uint64_t> item = failure_ || now >= end_ ? std::nullopt : next_item();
    if (!item) return;
    Slot& slot = slots_[tag];
    std::tie(slot.procedure, slot.arguments) = first_call(slot, load_.first_item + *item);
    slot.began = now;
    slot.in_flight = true;
    ++in_flight_;
    ++measured_.started;
    send(tag);
  }

  Result<void> supervise(Time now) {
    if (!failure_ && load_.interrupted && load_.interrupted()) failure_ = Error(Errc::cancelled, "interrupted");
    for (size_t tag = 0; tag < slots_.size(); ++tag) {
      Slot& slot = slots_[tag];
      if (slot.in_flight && now - slot.began > kNfsOperationTime)
        return Error(Errc::timed_out, fmt::format("a {} has not completed within 60 s", name()));
      if (std::exchange(slot.postponed, false)) send(static_cast<uint8_t>(tag));
    }
    return {};
  }

  Result<void> take_replies() {
    const size_t keep_bytes = kResultHeadBytes + (lists_directory(load_.operation) ? 2 * kListingBytes : 0);
    for (;;) {
      TRY(const std::optional<OncConnection::Reply> reply, connection_.receive(keep_bytes));
      if (!reply) return {};
      if (reply->tag >= slots_.size() || !slots_[reply->tag].in_flight || slots_[reply->tag].postponed)
        return Error(Errc::protocol_error, "received a response to a call that is not in flight");
      Result<bool> complete = advance(*reply);
      if (complete && !*complete) continue;
      if (!complete && !failure_) failure_ = std::move(complete).error();
      const Time now = clock_.now();
      Slot& slot = slots_[reply->tag];
      measured_.latency.record((now - slot.began).ns);
      slot.in_flight = false;
      --in_flight_;
      start_next(reply->tag, now);
    }
  }

  // False: the operation needs another call.
  Result<bool> advance(const OncConnection::Reply& reply) {
    Slot& slot = slots_[reply.tag];
    XdrReader reader(reply.results);
    const uint32_t status = reader.u32();
    slot.postponed = status == nfs3::kTryLater;
    if (slot.postponed) return false;
    if (status == nfs3::kNoEntry && load_.ignores_missing) return true;
    if (status != 0) return nfs3::failure(name(), status);
    if (load_.operation == NfsOperation::stat && slot.procedure == nfs3::kLookup) {
      slot.procedure = nfs3::kGetAttr;
      slot.arguments = nfs3::handle_arguments(reader.opaque(nfs3::kMaxHandleBytes));
      if (!reader.ok()) return nfs3::malformed(name());
      send(reply.tag);
      return false;
    }
    if (moves_data(load_.operation)) TRY(check_transfer(reader, reply.dropped_bytes));
    if (lists_directory(load_.operation)) TRY(read_listing(reader, slot));
    if (!reader.ok()) return nfs3::malformed(name());
    return true;
  }

  Result<void> check_transfer(XdrReader& reader, size_t dropped_bytes) const {
    const bool writes = load_.operation == NfsOperation::write;
    writes ? nfs3::skip_transition(reader) : nfs3::skip_attributes(reader);
    const uint32_t count = reader.u32();
    const uint32_t stability_or_end = reader.u32();
    const bool has_data = writes || (reader.u32() == count && reader.rest().size() + dropped_bytes >= count);
    if (!reader.ok() || !has_data) return nfs3::malformed(name());
    if (count != load_.block_bytes)
      return Error(Errc::io_error, fmt::format("a {} moved {} of {} bytes", name(), count, load_.block_bytes));
    if (writes && stability_or_end != nfs3::kFileSync)
      return Error(Errc::protocol_error, "the server acknowledged a FILE_SYNC write without making it durable");
    return {};
  }

  Result<void> read_listing(XdrReader& reader, Slot& slot) {
    const uint64_t before = measured_.entries;
    nfs3::skip_attributes(reader);
    slot.verifier = reader.u64();
    for (; reader.flag(); ++measured_.entries) {
      reader.u64();  // fileid
      reader.opaque(kListingBytes);
      slot.cookie = reader.u64();
      if (load_.operation == NfsOperation::readdir) continue;
      nfs3::skip_attributes(reader);
      if (reader.flag()) reader.opaque(nfs3::kMaxHandleBytes);
    }
    const bool at_end = reader.flag();
    if (at_end) slot.cookie = slot.verifier = 0;
    if (!at_end && measured_.entries == before) return nfs3::malformed(name());
    return {};
  }

  OncConnection& connection_;
  const NfsLoad& load_;
  NfsMeasured& measured_;
  std::vector<Slot> slots_;  // by tag
  SeededRng random_;
  std::string data_;  // of each write
  const SystemClock clock_;
  Time end_;
  uint32_t in_flight_ = 0;
  std::optional<Error> failure_;  // the first
};

}  // namespace

std::string numbered_file_name(uint64_t number) {
  constexpr uint64_t kOddMultiplier = 0x9e3779b97f4a7c15;  // so no two numbers share a name
  return fmt::format("{:016x}", number * kOddMultiplier);
}

Result<void> run_nfs_load(OncConnection& connection, const NfsLoad& load, NfsMeasured& measured) {
  return NfsRunner(connection, load, measured).run();
}

}  // namespace cairn::bench
