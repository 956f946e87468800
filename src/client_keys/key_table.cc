#include "client_keys/key_table.h"

#include <algorithm>

#include "base/reason.h"
#include "client/losses.h"
#include "reactor/deadline.h"

namespace cairn::client_keys {
namespace {

constexpr Duration kReadInterval = seconds(1);
// Shorter than a handshake's timeout, so that the client learns the cause.
constexpr Duration kReadTimeout = seconds(4);
// Anybody can ask for an unknown key.
constexpr Duration kMinReadPause = milliseconds(20);

}  // namespace

Task<void> KeyTable::close() {
  co_await scope_.close();
  tried_at_ = Time::never();
  valid_until_ = {};
  tried_.set();
  review_();
}

Result<KeyTable::Key> KeyTable::look_up(const srpc::PublicKey& client) const {
  const auto found = keys_.find(client);
  if (found == keys_.end())
    return Error(Errc::unauthenticated, Reason::client_key_revoked,
                 "the client key was removed, or is of another cluster");
  const KeyState state =
      found->second->state(wall_clock_.unix_ns(), client::last_loss(client_, client_.system_group()));
  if (state == KeyState::active) return found->second;
  if (state == KeyState::expired)
    return Error(Errc::unauthenticated, Reason::client_key_revoked, "the client key has expired");
  return Error(Errc::unauthenticated, "a recovery has suspended the client key; see 'cairn client-key resume'");
}

Result<KeyTable::Key> KeyTable::find(const srpc::PublicKey& client, Time since) {
  if (!in_use_) wanted_.set();
  if (loop_.now() < valid_until_) {
    Result<Key> key = look_up(client);
    if (key || since + kKeyLease <= valid_until_) return key;
  }
  if (since <= tried_at_)
    return Error(Errc::unavailable, "the node can't read the client keys from the system group; see 'cairn health'");
  wanted_.set();
  return Errc::busy;
}

Task<Result<KeyTable::Key>> KeyTable::await(srpc::PublicKey client, CancelToken cancel) {
  for (const Time since = loop_.now();;) {
    Result<Key> key = find(client, since);
    if (key.code() != Errc::busy) co_return key;
    CO_TRY(co_await tried_.wait(cancel));
  }
}

Time KeyTable::after(Duration time) const {
  const Time now = loop_.now();
  return now < valid_until_ ? std::min(now + time, valid_until_) : now + time;
}

Task<Result<void>> KeyTable::read() {
  KeyStore store(loop_, client_, {.deadline = after(kReadTimeout), .cancel = scope_.token()});
  CO_TRY(auto revision, co_await store.revision());
  if (revision == revision_) co_return Result<void>{};
  CO_TRY(const auto keys, co_await store.list());
  keys_.clear();
  for (const KeyRecord& key : keys) keys_[key.client] = std::make_shared<const KeyRecord>(key);
  revision_ = std::move(revision);
  co_return Result<void>{};
}

Task<void> KeyTable::run() {
  const CancelToken token = scope_.token();
  do {
    if (in_use_) {
      Deadline next(loop_, after(kReadInterval), token);
      if (loop_.now() < valid_until_) (void)co_await wanted_.wait(next.token());
      if (loop_.now() >= valid_until_) review_();
    } else if (!co_await wanted_.wait(token)) {
      co_return;
    }
    in_use_ = true;
    wanted_.reset();
    const Time began = loop_.now();
    if (co_await read()) valid_until_ = began + kKeyLease;
    tried_at_ = began;
    tried_.set();
    tried_.reset();
    in_use_ = review_();
    // The rest of this lease might be too short for the next read.
    if (!in_use_) valid_until_ = {};
  } while (co_await loop_.sleep(kMinReadPause, token));
}

}  // namespace cairn::client_keys
