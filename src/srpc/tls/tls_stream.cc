#include "srpc/tls/tls_stream.h"

#include <utility>

#include "base/assert.h"

namespace cairn::srpc::tls {

using stream::Moved;

TlsStream::TlsStream(Loop& loop, std::unique_ptr<stream::ByteStream> lower, std::unique_ptr<TlsSession> session)
    : lower_(std::move(lower)),
      session_(std::move(session)),
      transport_(session_->only_tls() ? "tls" : lower_->transport()),
      sendable_(loop, &on_settled, this),
      receivable_(loop, &on_more, this) {}

TlsStream::~TlsStream() {
  if (session_ == nullptr) return;
  session_->say_end();
  (void)flush();
}

void TlsStream::start(stream::StreamEvents& events) {
  ASSERT(events_ == nullptr);
  events_ = &events;
  lower_->start(*this);
  if (!session_->settled()) {
    VectorCursor nowhere({});
    (void)session_->read(nowhere);
  }
  (void)flush();
  if (session_->holds_input()) receivable_.post();
}

Moved TlsStream::receive(std::span<iovec> vectors) {
  // Records without data must not keep the reactor from other connections.
  constexpr int kMostReceives = 8;
  if (session_->plain() && !session_->holds_input()) return lower_->receive(vectors);
  VectorCursor into(vectors);
  const size_t wanted = into.left();
  Moved state = session_->read(into);
  // A reader that gets the rest of an earlier receive needs no system call to hear that nothing followed it.
  if (into.left() == wanted) lower_empty_ = false;
  for (int i = 0; state.how == Moved::How::would_block && !lower_empty_; ++i) {
    if (i == kMostReceives) {
      receivable_.post();
      break;
    }
    const std::span room = session_->input_room(into.left());
    iovec vector{room.data(), room.size()};
    Moved got = lower_->receive({&vector, 1});
    lower_empty_ = got.how != Moved::How::some || (got.bytes < room.size() && !got.ask_again);
    session_->received(std::move(got));
    state = session_->read(into);
  }
  if (state.how == Moved::How::failed) session_->say_failure();
  // The handshake has something to say, or has ended.
  if (flush() && send_owed_ && session_->settled()) sendable_.post();
  if (into.left() == wanted) return state;
  return {Moved::How::some, wanted - into.left(), {}, state.how != Moved::How::would_block};
}

Moved TlsStream::send(std::span<iovec> vectors) {
  if (session_->plain()) {
    Moved moved = lower_->send(vectors);
    send_owed_ = moved.how == Moved::How::would_block;
    return moved;
  }
  Moved moved = flush() ? session_->write(vectors) : Moved{Moved::How::would_block};
  send_owed_ = moved.how == Moved::How::would_block;
  if (!send_owed_) (void)flush();
  return send_error_.empty() ? moved : Moved{Moved::How::failed, 0, send_error_};
}

bool TlsStream::flush() {
  ByteQueue& output = session_->output();
  while (!output.empty() && send_error_.empty()) {
    iovec vector{output.bytes().data(), output.size()};
    Moved moved = lower_->send({&vector, 1});
    if (moved.how == Moved::How::would_block) return false;
    if (moved.how == Moved::How::some) {
      output.drop(moved.bytes);
    } else {
      send_error_ = moved.error.empty() ? "the connection is closed" : std::move(moved.error);
    }
  }
  // After an error nobody will get it, but what the peer has sent can still be read.
  output.drop(output.size());
  if (std::exchange(shutdown_owed_, false)) lower_->shutdown_send();
  return true;
}

void TlsStream::set_receiving(bool wanted) {
  lower_empty_ = false;
  lower_->set_receiving(wanted);
}

void TlsStream::shutdown_send() {
  session_->say_end();
  shutdown_owed_ = true;
  (void)flush();
}

void TlsStream::on_receivable() {
  lower_empty_ = false;
  events_->on_receivable();
}

void TlsStream::on_sendable() {
  // The last thing: it may be the end of this stream.
  if (flush() && send_owed_ && session_->settled()) events_->on_sendable();
}

}  // namespace cairn::srpc::tls
