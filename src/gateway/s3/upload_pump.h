// UploadPump: moves a request's payload into a writer, in pieces of 1 MiB.
//
// A piece is received straight into the arena. If the client takes longer than http::HoldLimits allows, the pump
// spills: it pauses the writer, passes on what it has, and collects the rest of the piece on the heap, 64 KiB at a
// time.
//
// Invariant: only Payload::wait() waits for the client. It uses no buffer, so a spill can run beside it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "gateway/s3/payload.h"
#include "object/object_store.h"
#include "reactor/scope.h"
#include "reactor/turn.h"

namespace cairn::s3 {

class UploadPump {
 public:
  UploadPump(Payload& payload, object::Writer& writer)
      : payload_(payload), writer_(writer), request_(payload.request()), spilling_(request_.pool().loop()) {}

  Task<S3Result<void>> run();

 private:
  Task<S3Result<void>> receive_into_arena();
  Task<S3Result<void>> receive_into_heap();
  // Returns after a spill that has begun meanwhile.
  Task<S3Result<void>> await_client();
  static void on_hold_timeout(void* self);
  Task<void> spill();
  Task<S3Result<void>> release_arena();
  size_t next_block_bytes() const;
  Task<void> hash_block();
  Task<void> close_block();
  Task<S3Result<void>> write(mem::BufChain data);

  Payload& payload_;
  object::Writer& writer_;
  http::Request& request_;
  uint64_t written_bytes_ = 0;
  bool ended_ = false;

  // Of the current piece.
  mem::BufChain piece_;  // hashed
  mem::Buf block_;       // follows piece_
  size_t filled_bytes_ = 0;
  size_t hashed_bytes_ = 0;
  std::string heap_;  // hashed
  Duration hold_time_left_;
  std::optional<Turn> allowance_;
  std::optional<S3Result<void>> spilled_;

  Timer hold_timer_{&on_hold_timeout, this};
  Scope spilling_;
};

}  // namespace cairn::s3
