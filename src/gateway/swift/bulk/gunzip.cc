#include "gateway/swift/bulk/gunzip.h"

#include <isa-l/igzip_lib.h>

#include "mem/copy.h"

namespace cairn::swift {
namespace {

constexpr size_t kGzipBufferBytes = 64 * 1024;

}  // namespace

Gunzip::Gunzip(http::ByteSource& compressed, mem::Pool& pool)
    : compressed_(compressed),
      pool_(pool),
      state_(std::make_unique<inflate_state>()),
      input_(kGzipBufferBytes, '\0'),
      output_(kGzipBufferBytes, '\0') {
  isal_inflate_init(state_.get());
  state_->crc_flag = ISAL_GZIP;
}

Gunzip::~Gunzip() = default;

Task<Result<std::string_view>> Gunzip::peek(size_t max) {
  inflate_state& state = *state_;
  while (ready_.empty()) {
    const bool member_ended = state.block_state == ISAL_BLOCK_FINISH;
    if (state.avail_in == 0 && (wants_input_ || member_ended)) {
      CO_TRY(const size_t received,
             co_await http::receive_full(compressed_, std::as_writable_bytes(std::span(input_))));
      if (received == 0 && member_ended) break;
      if (received == 0) co_return Error(Errc::protocol_error, "the gzip stream ends too early");
      state.next_in = reinterpret_cast<uint8_t*>(input_.data());
      state.avail_in = static_cast<uint32_t>(received);
    }
    if (member_ended) {  // Parallel compressors write several members.
      isal_inflate_reset(&state);
      state.crc_flag = ISAL_GZIP;
    }
    state.next_out = reinterpret_cast<uint8_t*>(output_.data());
    state.avail_out = static_cast<uint32_t>(output_.size());
    if (isal_inflate(&state) < 0) co_return Error(Errc::protocol_error, "the gzip stream is corrupt");
    wants_input_ = state.avail_out > 0;
    ready_ = std::string_view(output_).substr(0, output_.size() - state.avail_out);
    // A few bytes may unpack to a thousand times as many, without any wait for the client.
    co_await pool_.loop().yield();
  }
  co_return ready_.substr(0, max);
}

Task<Result<void>> Gunzip::skip(size_t n) {
  ready_.remove_prefix(n);
  co_return Result<void>();
}

Task<Result<size_t>> Gunzip::receive(std::span<std::byte> out) {
  CO_TRY(const std::string_view bytes, co_await peek(out.size()));
  mem::copy_payload(pool_.copied(), out.first(bytes.size()), std::as_bytes(std::span(bytes)));
  ready_.remove_prefix(bytes.size());
  co_return bytes.size();
}

}  // namespace cairn::swift
