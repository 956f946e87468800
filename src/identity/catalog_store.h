// CatalogStore: one reactor's copy of the catalog, and changes to the stored one.
//
// Invariant: each batch that changes a group or a policy also replaces the catalog's revision, and each that changes a
// user who has either replaces the members' revision. So two reads for each lease validate all that a reactor has
// cached. Revisions are random, since a recovery can take the system group back in time.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.h"
#include "client/client.h"
#include "identity/catalog.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::identity {

inline constexpr const char* kCatalogRevisionKey = "D/revision/catalog";
inline constexpr const char* kMembersRevisionKey = "D/revision/members";
std::string new_revision(Rng& rng);

// The records of the system group with this prefix, which their keys lose.
Task<Result<std::vector<kv::KeyValue>>> scan_records(client::Client& client, std::string_view prefix,
                                                     client::CallContext context);

struct Changes {
  std::vector<Group> groups{};  // new or replaced
  std::vector<NamedPolicy> policies{};
  std::string removed_group{};
  std::string removed_policy{};
  std::vector<Provider> providers{};
  std::string removed_provider{};
};

class CatalogStore {
 public:
  using Edit = std::function<Result<Changes>(const Catalog&)>;

  // A copy is used for `lease` after its read began. A change waits for `settle`, which is longer.
  CatalogStore(Loop& loop, client::Client& client, Duration lease, Duration settle)
      : loop_(loop), client_(client), lease_(lease), settle_(settle), reader_(loop, 1) {}

  // It has every change that was acknowledged before the call.
  Task<Result<CatalogPtr>> read(client::CallContext context);
  // Atomically; `edit` may be called more than once. Errors: its own, condition_failed, busy.
  Task<Result<void>> change(Edit edit, client::CallContext context);
  Id new_id() { return loop_.rng().next() | 1; }

  // Whether read() would return without I/O.
  bool is_current() const { return until_ > loop_.now(); }
  // Grows when read() finds that either revision has changed.
  uint64_t generation() const { return generation_; }

 private:
  Task<Result<void>> refresh(client::CallContext context);
  Task<Result<CatalogPtr>> load(client::CallContext context);

  Loop& loop_;
  client::Client& client_;
  const Duration lease_;
  const Duration settle_;
  Semaphore reader_;  // One request refreshes for all that wait.
  CatalogPtr catalog_ = std::make_shared<Catalog>();
  std::optional<std::string> catalog_revision_;
  std::optional<std::string> members_revision_;
  Time until_{};
  uint64_t generation_ = 0;  // 0: nothing has been loaded
};

}  // namespace cairn::identity
