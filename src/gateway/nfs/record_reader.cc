#include "gateway/nfs/record_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "gateway/nfs/v3/wire.h"
#include "gateway/nfs/v4/wire.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"
#include "reactor/deadline.h"

namespace cairn::nfs {
namespace {

constexpr size_t kMarkBytes = 4;
// Enough for a dozen calls. A WRITE's data that is peeked at is copied in vain.
constexpr size_t kPeekBytes = 2048;
constexpr Duration kCallReceiveTime = seconds(30);
constexpr Duration kContendedSlotTime = seconds(1);
constexpr size_t kMaxFragments = 4096;

Error bad_record(std::string why) { return {Errc::protocol_error, std::move(why)}; }

// What is before and behind the data is the call's head.
struct DataPlace {
  size_t offset = 0;
  uint32_t bytes = 0;
  size_t bytes_behind = 0;
};

// The version, if the bytes begin an NFS call that can have data.
std::optional<uint32_t> version_if_write(std::string_view call) {
  constexpr size_t kProgramAt = 12;
  XdrReader numbers(call.substr(std::min(call.size(), kProgramAt)));
  if (numbers.u32() != kNfsProgram) return std::nullopt;
  const uint32_t version = numbers.u32();
  const uint32_t procedure = numbers.u32();
  if (version == kVersion3 ? procedure == v3::kWrite : version == kVersion4 && procedure == v4::kCompoundProcedure)
    return version;
  return std::nullopt;
}

// A COMPOUND may have its data anywhere, and a SETACL may have two long ACLs.
bool may_exceed_head(std::string_view call) {
  XdrReader reader(call);
  return version_if_write(call) == kVersion4 || read_call_head(reader).value_or(CallHead()).program == kAclProgram;
}

// Where the data is, if the bytes begin with all that is before a WRITE's data. `size`: of the whole call.
std::optional<DataPlace> find_write_data(std::string_view call, size_t size) {
  const std::optional<uint32_t> version = version_if_write(call);
  XdrReader reader(call);
  if (!version || !read_call_head(reader)) return std::nullopt;
  const uint32_t bytes = *version == kVersion3 ? v3::read_write_arguments(reader).data_bytes
                                               : v4::length_of_plain_write(reader).value_or(0);
  const size_t offset = call.size() - reader.rest().size();
  const size_t end = offset + xdr_padded(bytes);
  if (!reader.ok() || bytes == 0 || end > size || size - xdr_padded(bytes) > kMaxHeadBytes) return std::nullopt;
  if (*version == kVersion3 && end != size) return std::nullopt;
  return DataPlace{offset, bytes, size - end};
}

}  // namespace

Task<Result<void>> RecordReader::take_slot(CancelToken cancel) {
  CO_TRY(co_await slots_.take(1, cancel));
  slot_.emplace(slots_);
  loop_.arm_in(slot_timer_, kContendedSlotTime);
  co_return Result<void>{};
}

void RecordReader::give_slot() {
  if (slot_) loop_.disarm(slot_timer_);
  slot_.reset();
}

void RecordReader::check_slot(void* self) {
  auto& reader = *static_cast<RecordReader*>(self);
  if (reader.slots_.has_waiters()) return reader.stream_.close();
  reader.loop_.arm_in(reader.slot_timer_, kContendedSlotTime);
}

Result<std::optional<RecordReader::Next>> RecordReader::cut() {
  XdrReader reader(unread());
  const uint32_t size = reader.u32() & ~kLastFragment;
  if (!reader.ok()) return std::optional<Next>();
  if (size == 0 || size > kMaxCallBytes) return bad_record("a call is empty or too large");
  const std::string_view call = reader.rest().substr(0, size);
  const DataPlace data = find_write_data(call, size).value_or(DataPlace{.offset = size});
  if (data.offset > call.size()) return std::optional<Next>();
  begin_ += kMarkBytes + data.offset;
  data_bytes_ = data.bytes;
  bytes_behind_data_ = data.bytes_behind;
  return std::optional(Next{std::string(call.substr(0, data.offset)), data.bytes});
}

// Leaves the rest of the buffer free.
Task<Result<void>> RecordReader::take_seen(CancelToken cancel) {
  const std::span<char> seen = std::span(buffer_).subspan(taken_, seen_ - taken_);
  if (!seen.empty()) CO_TRY(co_await stream_.recv_all(std::as_writable_bytes(seen), cancel));
  std::memmove(buffer_.data(), buffer_.data() + begin_, seen_ - begin_);  // cairn-allow(memcpy): a partial head
  taken_ = seen_ -= std::exchange(begin_, 0);
  co_return Result<void>{};
}

Task<Result<RecordReader::Next>> RecordReader::next(CancelToken cancel) {
  give_slot();  // The last call has got its share of memory.
  for (Time deadline = Time::never();;) {
    if (unread().size() >= kMarkBytes && (XdrReader(unread()).u32() & kLastFragment) == 0)
      co_return co_await join_fragments(cancel);
    CO_TRY(std::optional<Next> call, cut());
    if (call) co_return *std::move(call);
    if (unread().size() == buffer_.size()) {
      if (!may_exceed_head(unread().substr(kMarkBytes))) co_return bad_record("a call is too large");
      co_return co_await join_fragments(cancel);
    }
    CO_TRY(co_await take_seen(cancel));
    if (seen_ > 0 && deadline == Time::never()) deadline = loop_.now() + kCallReceiveTime;
    Deadline limit(loop_, deadline, cancel);
    const std::span<char> room = std::span(buffer_).subspan(seen_, std::min(kPeekBytes, buffer_.size() - seen_));
    CO_TRY(const size_t bytes, co_await stream_.peek(std::as_writable_bytes(room), limit.token()));
    if (bytes == 0) co_return Next();
    seen_ += bytes;
  }
}

Task<Result<mem::BufChain>> RecordReader::data(std::string& head, CancelToken cancel, bool on_heap) {
  if (!admitted_ && !slot_) CO_TRY(co_await take_slot(cancel));
  mem::BufChain chain;
  if (on_heap) {
    chain = mem::alloc_on_heap(data_bytes_);
  } else {
    CO_TRY(chain, co_await pool_.alloc_chain(data_bytes_, mem::Purpose::client, cancel));
  }
  if (!joined_data_.empty()) {
    mem::copy_payload(pool_.copied(), chain, std::as_bytes(std::span(joined_data_)));
    std::string().swap(joined_data_);
    co_return chain;
  }
  ASSERT(taken_ <= begin_);  // Bytes are taken only while the head is incomplete.
  std::vector<iovec> vectors(chain.slices().size() + 3);
  vectors.front() = {buffer_.data(), begin_ - taken_};
  (void)chain.to_iovecs(std::span(vectors).subspan(1));
  vectors[vectors.size() - 2] = {buffer_.data(), xdr_padded(data_bytes_) - data_bytes_};
  head.resize(head.size() + bytes_behind_data_);
  vectors.back() = {head.data() + head.size() - bytes_behind_data_, bytes_behind_data_};
  begin_ = taken_ = seen_ = 0;
  Deadline limit(loop_, loop_.now() + kCallReceiveTime, cancel);
  std::span<iovec> left(vectors);
  for (size_t received = 0;;) {
    for (; !left.empty() && received >= left.front().iov_len; left = left.subspan(1)) received -= left.front().iov_len;
    if (left.empty()) co_return chain;
    left.front() = {static_cast<char*>(left.front().iov_base) + received, left.front().iov_len - received};
    CO_TRY(received, co_await stream_.recv_vectors(left, limit.token()));
    if (received == 0) co_return Error(Errc::closed, "the client closed the connection within a call");
  }
}

// Appends what the buffer has taken, and then what the socket has.
Task<Result<void>> RecordReader::read_exactly(std::string& into, size_t size, CancelToken cancel) {
  const std::string_view buffered = unread().substr(0, size);
  into.append(buffered);
  begin_ += buffered.size();
  // In steps, so that memory is used only for bytes that have come.
  for (size_t left = size - buffered.size(); left > 0;) {
    const size_t step = std::min<size_t>(left, 64 << 10);
    into.resize(into.size() + step);
    CO_TRY(co_await stream_.recv_all(std::as_writable_bytes(std::span(into).last(step)), cancel));
    left -= step;
  }
  co_return Result<void>{};
}

Task<Result<RecordReader::Next>> RecordReader::join_fragments(CancelToken cancel) {
  Deadline limit(loop_, loop_.now() + kCallReceiveTime, cancel);
  if (!admitted_) CO_TRY(co_await take_slot(limit.token()));
  // What has only been peeked at is read again, so nothing of a following call is taken.
  seen_ = std::max(begin_, taken_);
  CO_TRY(co_await take_seen(limit.token()));
  std::string call;
  for (size_t count = 0, word = 0; (word & kLastFragment) == 0; ++count) {
    std::string mark;
    CO_TRY(co_await read_exactly(mark, kMarkBytes, limit.token()));
    word = XdrReader(mark).u32();
    const size_t size = word & ~kLastFragment;
    if (count == kMaxFragments || call.size() + size > kMaxCallBytes) co_return bad_record("a call is too large");
    CO_TRY(co_await read_exactly(call, size, limit.token()));
  }
  data_bytes_ = 0;
  if (const auto place = find_write_data(call, call.size())) {
    data_bytes_ = place->bytes;
    joined_data_ = call.substr(place->offset, place->bytes);
    call = call.substr(0, place->offset) + call.substr(call.size() - place->bytes_behind);
  }
  if (call.empty() || (call.size() > kMaxHeadBytes && !may_exceed_head(call)))
    co_return bad_record("a call is empty or too large");
  co_return Next{std::move(call), data_bytes_};
}

}  // namespace cairn::nfs
