#include "gateway/nfs/v4/state/back_channel.h"

#include <utility>

#include "reactor/turn.h"

namespace cairn::nfs::v4 {
namespace {

constexpr uint32_t kCallbackVersion = 1;
constexpr uint32_t kRecallOpcode = 4;
constexpr uint32_t kCallbackSequenceOpcode = 11;
constexpr uint32_t kOperationsOfRecall = 2;
constexpr size_t kRecallBytes = 168;  // without the credentials' body

}  // namespace

std::optional<CallbackResult> read_callback_result(std::string_view results) {
  XdrReader reader(results);
  const Code status{reader.u32()};
  (void)reader.opaque(kMaxTagBytes);
  const bool has_results = reader.u32() > 0;
  if (has_results ? reader.u32() != kCallbackSequenceOpcode : status == Code::ok) return std::nullopt;
  const CallbackResult result{status, has_results ? Code{reader.u32()} : status};
  return reader.ok() ? std::optional(result) : std::nullopt;
}

void BackChannel::configure(const args::Callbacks& callbacks) {
  program_ = callbacks.program;
  credentials_ = callbacks.credentials;
}

void BackChannel::bind(ReverseCalls* connection) {
  connection_ = connection == nullptr ? nullptr : connection->shared_from_this();
}

bool BackChannel::is_up() const {
  return connection_ && connection_->is_open() && !has_fault_ && credentials_ && limits_.slots > 0 &&
         limits_.operations >= kOperationsOfRecall && limits_.request_bytes >= kRecallBytes + credentials_->size();
}

Task<bool> BackChannel::recall(StateId state, Handle handle, CancelToken cancel) {
  if (!co_await slot_.take(1, cancel)) co_return false;
  const Turn turn(slot_);
  if (!is_up() || cancel.cancelled()) co_return false;
  XdrWriter out;
  out.opaque({}).u32(minor_version_).u32(0).u32(kOperationsOfRecall);
  // Slot 0 is the highest; the reply needs no caching; there are no referring calls.
  out.u32(kCallbackSequenceOpcode).fixed(bytes_of(session_.bytes)).u32(sequence_).u32(0).u32(0).flag(false).u32(0);
  write_state_id(out.u32(kRecallOpcode), state);
  out.flag(false).opaque(handle.bytes());
  const Result<std::string> results =
      co_await connection_->call({program_, kCallbackVersion, kCompoundProcedure}, *credentials_, out.take(), cancel);
  if (!results && results.code() != Errc::protocol_error) {
    may_be_replay_ = true;
    co_return false;
  }
  const std::optional<CallbackResult> result = results ? read_callback_result(*results) : std::nullopt;
  const Code code = result ? result->of_sequence : Code::badxdr;
  if (code != Code::ok && code != Code::retry_uncached_rep && code != Code::seq_false_retry) {
    // Linux gives these two while it recovers the session.
    has_fault_ = code != Code::delay && code != Code::badsession;
    co_return false;
  }
  ++sequence_;
  // A cached reply may be that to another recall.
  co_return !std::exchange(may_be_replay_, false) && result->of_compound == Code::ok;
}

}  // namespace cairn::nfs::v4
