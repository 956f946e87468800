#include "srpc/tls/record_layer.h"

#include <fmt/format.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/assert.h"
#include "base/big_endian.h"

namespace cairn::srpc::tls {

using stream::Moved;

RecordLayer::RecordLayer(Side side, RecordCipher opener, RecordCipher sealer, size_t content_bytes)
    : side_(side),
      opener_(std::move(opener)),
      sealer_(std::move(sealer)),
      content_bytes_(content_bytes),
      last_alert_(SSL_AD_CLOSE_NOTIFY) {
  ASSERT(content_bytes > 0 && content_bytes <= kMaxContentBytes);
}

Moved RecordLayer::read(ByteQueue& input, VectorCursor& into, Read mode) {
  VectorCursor nowhere({});
  while (into.left() > 0) {
    if (plain_bytes_ > 0) {
      const size_t copied = into.fill(input.bytes().first(plain_bytes_));
      if (mode == Read::peek) break;
      plain_bytes_ -= copied;
      input.drop(copied + (plain_bytes_ == 0 ? trailer_bytes_ : 0));
    } else if (end_) {
      return *end_;
    } else if (!open_record(input, mode == Read::peek ? nowhere : into)) {
      return end_.value_or(Moved{Moved::How::would_block});
    }
  }
  return {Moved::How::some};
}

// False if no valid record is complete.
bool RecordLayer::open_record(ByteQueue& input, VectorCursor& into) {
  if (input.size() < kRecordHeaderBytes) return false;
  const std::span header(reinterpret_cast<const uint8_t*>(input.bytes().data()), kRecordHeaderBytes);
  const size_t size = kRecordHeaderBytes + load_be<2>(header, 3);
  if (opener_.tls13() && static_cast<ContentType>(header[0]) != ContentType::data) {
    fail(SSL_AD_UNEXPECTED_MESSAGE, "a record is not encrypted");
  } else if (size < opener_.overhead_bytes()) {
    fail(SSL_AD_BAD_RECORD_MAC, "a record is too short");
  } else if (size - opener_.overhead_bytes() > kMaxContentBytes) {
    fail(SSL_AD_RECORD_OVERFLOW, "a record is too long");
  }
  if (end_ || input.size() < size) return false;

  const std::span record = input.bytes().first(size);
  const bool within_message = !message_.empty() || skip_bytes_ > 0;
  VectorCursor nowhere({});
  const auto opened = opener_.open(record, within_message ? nowhere : into);
  if (!opened) {
    fail(SSL_AD_BAD_RECORD_MAC, "a record was altered on its way: its tag is wrong");
  } else if (opened->type == ContentType::handshake && opener_.tls13() && !opened->rest.empty()) {
    on_handshake(opened->rest);
  } else if (opened->type == ContentType::alert && !within_message) {
    on_alert(opened->rest);
  } else if (opened->type != ContentType::data || within_message) {
    fail(SSL_AD_UNEXPECTED_MESSAGE, fmt::format("unexpected record of type {}", std::to_underlying(opened->type)));
  } else {
    plain_bytes_ = opened->rest.size();
  }
  const size_t done = plain_bytes_ == 0 ? size : static_cast<size_t>(opened->rest.data() - record.data());
  trailer_bytes_ = size - done - plain_bytes_;
  input.drop(done);
  return !end_;
}

void RecordLayer::on_alert(std::span<const std::byte> content) {
  if (content.size() != 2) return fail(SSL_AD_DECODE_ERROR, "malformed alert");
  const int alert = std::to_integer<int>(content[1]);
  // TLS 1.3 ignores the level. A close_notify follows its only warning.
  const bool is_warning = opener_.tls13() ? alert == SSL_AD_USER_CANCELLED : content[0] == std::byte{SSL3_AL_WARNING};
  if (alert == SSL_AD_CLOSE_NOTIFY) {
    end_ = Moved{.how = Moved::How::end, .reason = CloseReason::peer_closed};
  } else if (!is_warning) {
    fail(std::nullopt, fmt::format("the peer sent the alert '{}'", SSL_alert_desc_string_long(alert)));
  }
}

void RecordLayer::on_handshake(std::span<const std::byte> content) {
  while (!content.empty()) {
    if (skip_bytes_ > 0) {
      const size_t skipped = std::min(skip_bytes_, content.size());
      skip_bytes_ -= skipped;
      content = content.subspan(skipped);
      continue;
    }
    message_.push_back(std::to_integer<uint8_t>(content[0]));
    content = content.subspan(1);
    if (message_.size() < SSL3_HM_HEADER_LENGTH) continue;
    const size_t length = load_be<3>(message_, 1);
    if (message_[0] == SSL3_MT_NEWSESSION_TICKET && side_ == Side::client) {
      skip_bytes_ = length;  // Our clients don't resume sessions.
      message_.clear();
    } else if (message_[0] != SSL3_MT_KEY_UPDATE || length != 1) {
      return fail(SSL_AD_UNEXPECTED_MESSAGE, fmt::format("unexpected handshake message of type {}", message_[0]));
    } else if (message_.size() > SSL3_HM_HEADER_LENGTH) {
      if (message_.back() > SSL_KEY_UPDATE_REQUESTED) return fail(SSL_AD_ILLEGAL_PARAMETER, "malformed key update");
      if (!content.empty()) return fail(SSL_AD_UNEXPECTED_MESSAGE, "a key update does not end its record");
      update_requested_ = update_requested_ || message_.back() == SSL_KEY_UPDATE_REQUESTED;
      opener_.update_key();
      message_.clear();
    }
  }
}

void RecordLayer::fail(std::optional<uint8_t> alert, const std::string& why) {
  end_ = Moved{.how = Moved::How::failed, .error = "TLS: " + why};
  if (last_alert_) last_alert_ = alert;
}

Moved RecordLayer::write(VectorCursor from, ByteQueue& output, uint64_t records_per_key) {
  if (has_failed()) return *end_;
  if (!last_alert_) return {Moved::How::failed, 0, "TLS: the connection is closed"};
  if (sealer_.tls13() && (std::exchange(update_requested_, false) || sealer_.sequence() >= records_per_key)) {
    static constexpr std::array<uint8_t, 5> kKeyUpdate{SSL3_MT_KEY_UPDATE, 0, 0, 1, SSL_KEY_UPDATE_NOT_REQUESTED};
    append(ContentType::handshake, kKeyUpdate, output);
    sealer_.update_key();
  }
  // A short rest goes along: a payload of whole batches has a header too, and would take one more system call.
  const size_t total = from.left() <= kBatchBytes + kMaxContentBytes ? from.left() : kBatchBytes;
  const size_t size = total + (total + content_bytes_ - 1) / content_bytes_ * sealer_.overhead_bytes();
  for (std::span room = output.room(size).first(size); !room.empty();) {
    const std::span record = room.first(std::min(room.size(), content_bytes_ + sealer_.overhead_bytes()));
    sealer_.seal(ContentType::data, from, record);
    room = room.subspan(record.size());
  }
  output.add(size);
  return {Moved::How::some, total};
}

void RecordLayer::close(ByteQueue& output) {
  const std::optional<uint8_t> alert = std::exchange(last_alert_, std::nullopt);
  if (!alert) return;
  const uint8_t level = *alert == SSL_AD_CLOSE_NOTIFY ? SSL3_AL_WARNING : SSL3_AL_FATAL;
  append(ContentType::alert, std::array{level, *alert}, output);
}

void RecordLayer::append(ContentType type, std::span<const uint8_t> content, ByteQueue& output) {
  const iovec vector{const_cast<uint8_t*>(content.data()), content.size()};
  VectorCursor from({&vector, 1});
  const size_t size = content.size() + sealer_.overhead_bytes();
  sealer_.seal(type, from, output.room(size).first(size));
  output.add(size);
}

}  // namespace cairn::srpc::tls
