// Commit: one conditional batch on one group, with a name for each condition, so that whoever retries knows what stood
// in the way.
//
//   Commit commit;
//   commit.require_present(Guard::bucket, keys::bucket_state(bucket));
//   commit.require_unchanged(Guard::record, key, old);
//   commit.put(key, record);
//   CO_TRY(auto blocked, co_await commit.run(client, group, mem::Purpose::client, context));
//   if (!blocked) ...                       // committed
//   else if (*blocked == Guard::record) ... // somebody else was faster: read again
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "object/core.h"

namespace cairn::object {

enum class Guard : uint8_t {
  bucket,   // the bucket exists, and its configuration is the one that was read
  frozen,   // it, or the upload, isn't about to go
  session,  // this writer's session hasn't been declared dead
  upload,   // the upload exists
  record,   // what is replaced is still what was read
  usage,    // the usage record that is rewritten hasn't been merged into another
};

// Neither blocked nor an error: committed.
struct CommitOutcome {
  std::optional<Guard> blocked{};
  std::optional<Error> error{};
  // With an error: the commit may have taken effect, or may still.
  bool unknown = false;
};

class Commit {
 public:
  void require_present(Guard guard, std::string key) { require(guard, {.key = std::move(key), .kind = Kind::present}); }
  void require_absent(Guard guard, std::string key) { require(guard, {.key = std::move(key), .kind = Kind::absent}); }
  // `old` is what a read has returned.
  void require_unchanged(Guard guard, std::string key, std::optional<std::string> old) {
    if (!old) return require_absent(guard, std::move(key));
    require(guard, {.key = std::move(key), .kind = Kind::equals, .value = *std::move(old)});
  }
  void put(std::string key, std::string value) { batch_.mutations.push_back({std::move(key), std::move(value)}); }
  // The same for bytes of a user's: see kv::Batch::brings_data.
  void put_data(std::string key, std::string bytes) {
    put(std::move(key), std::move(bytes));
    batch_.brings_data = true;
  }
  void erase(std::string key) { batch_.mutations.push_back({std::move(key), std::nullopt}); }
  bool empty() const { return batch_.mutations.empty(); }
  // For Session::commit: a full device must take it, because it frees space.
  void set_frees_space() { purpose_ = mem::Purpose::internal; }
  mem::Purpose purpose() const { return purpose_; }

  // Once. None: committed. A guard: it failed and nothing has changed. An error: see client::outcome_unknown. The
  // caller's cancellation is not passed on, so that a client that hangs up doesn't leave the outcome open.
  Task<Result<std::optional<Guard>>> run(client::Client& client, engine::GroupId group, mem::Purpose purpose,
                                         Time deadline);
  // For housekeeping that has become needless if a guard fails, which therefore is no error.
  Task<Result<void>> run_unless_blocked(const Base& base, engine::GroupId group, Time deadline);
  // Like run(), but sent again after a lost response. Only for a batch that does no harm if a lost copy applies later,
  // and whose first mutation shows that its work is done: a repeat that is blocked counts as committed if the key has
  // that value. Sets `*repeated` if it was sent again.
  Task<Result<std::optional<Guard>>> run_repeatable(const Base& base, engine::GroupId group, mem::Purpose purpose,
                                                    Time deadline, bool* repeated = nullptr) const;

 private:
  using Kind = kv::Condition::Kind;
  void require(Guard guard, kv::Condition condition) {
    guards_.push_back(guard);
    batch_.conditions.push_back(std::move(condition));
  }

  std::vector<Guard> guards_;  // of batch_.conditions
  kv::Batch batch_;
  mem::Purpose purpose_ = mem::Purpose::client;
};

}  // namespace cairn::object
