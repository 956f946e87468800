// KeyTable: a reactor's copy of all client keys. It is kept current only while their holders are connected.
//
// Invariant: no key is found later than kKeyLease after the start of the last successful read.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client_keys/key_store.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::client_keys {

class KeyTable {
 public:
  using Key = std::shared_ptr<const KeyRecord>;

  // `review` is called after each attempt to read and when the lease ends. It returns whether any key is in use.
  KeyTable(Loop& loop, const WallClock& wall_clock, client::Client& client, std::function<bool()> review)
      : loop_(loop), wall_clock_(wall_clock), client_(client), review_(std::move(review)) {}

  void start() { scope_.spawn(&KeyTable::run, this); }
  Task<void> close();

  // An active key. Errors: as srpc::ClientGate::find().
  Result<Key> find(const srpc::PublicKey& client, Time since);
  // The same, but waits instead of failing with busy.
  Task<Result<Key>> await(srpc::PublicKey client, CancelToken cancel);

 private:
  Task<void> run();
  Task<Result<void>> read();
  Result<Key> look_up(const srpc::PublicKey& client) const;
  // No later than the end of a running lease.
  Time after(Duration time) const;

  Loop& loop_;
  const WallClock& wall_clock_;
  client::Client& client_;
  const std::function<bool()> review_;
  std::map<srpc::PublicKey, Key> keys_;
  std::optional<std::string> revision_;
  Time tried_at_;  // when the last completed attempt began
  Time valid_until_;
  bool in_use_ = false;
  Event wanted_{loop_};
  Event tried_{loop_};
  Scope scope_{loop_};
};

}  // namespace cairn::client_keys
