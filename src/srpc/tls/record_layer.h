// RecordLayer: a TLS connection after its handshake: data, alerts and key updates. It does no I/O.
//
// OpenSSL's own record layer copies each byte at both ends, and makes a record of each vector. This one encrypts from
// the caller's vectors into full records, and decrypts into them.
//
// Invariants:
// - Data is delivered only after the tag of its record has been checked.
// - Reading never produces output. A requested key update goes out before the next data, as RFC 8446, 4.6.3 allows, and
//   an alert with close(). So a peer that does not read can't make anything pile up.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "srpc/stream/byte_stream.h"
#include "srpc/tls/byte_queue.h"
#include "srpc/tls/record_cipher.h"

namespace cairn::srpc::tls {

enum class Side : uint8_t { client, server };
enum class Read : uint8_t { consume, peek };

class RecordLayer {
 public:
  // The content of one write(): few system calls, and still within a core's cache.
  static constexpr size_t kBatchBytes = 256 * 1024;

  // `content_bytes` is the most that the peer takes in a record.
  RecordLayer(Side side, RecordCipher opener, RecordCipher sealer, size_t content_bytes);

  // Moves the data of whole records from `input` to `into`. The result has no count: `some` when the cursor is full or
  // after a peek, `would_block` when input is needed, and otherwise how this direction has ended, now and from then on.
  stream::Moved read(ByteQueue& input, VectorCursor& into, Read mode);
  // Appends records with up to a batch of `from`. The key changes after `records_per_key`, which TLS 1.2 can't do.
  stream::Moved write(VectorCursor from, ByteQueue& output, uint64_t records_per_key);
  // Appends the last record, once: close_notify, or the alert for the failure that read() has found.
  void close(ByteQueue& output);
  bool has_failed() const { return end_ && end_->how == stream::Moved::How::failed; }

 private:
  bool open_record(ByteQueue& input, VectorCursor& into);
  void on_alert(std::span<const std::byte> content);
  void on_handshake(std::span<const std::byte> content);
  void fail(std::optional<uint8_t> alert, const std::string& why);
  void append(ContentType type, std::span<const uint8_t> content, ByteQueue& output);

  Side side_;
  RecordCipher opener_;
  RecordCipher sealer_;
  size_t content_bytes_;

  // The input begins with so much decrypted data, and then with the end of its record.
  size_t plain_bytes_ = 0;
  size_t trailer_bytes_ = 0;
  // A handshake message may span records: its start so far, or how much of it remains to be skipped.
  std::vector<uint8_t> message_;
  size_t skip_bytes_ = 0;
  std::optional<stream::Moved> end_;

  bool update_requested_ = false;
  std::optional<uint8_t> last_alert_;  // nullopt when nothing more may be sent
};

}  // namespace cairn::srpc::tls
