// CatalogBackup: keeps a recovery of the system group from bringing back layers whose chunks have been deleted.
//
// Before the cleaner deletes chunks while a replica of the system group lags, it stores the family's layers, volumes
// and snapshots in the groups of those chunks. A replica that lacks those chunks therefore has the backup. After a
// loss, a backup that is newer than the catalog replaces the family's records.
//
//   system group     L/backups                   the last version; present from the first backup on
//                    L/backups-exist             some group may have one
//                    L/backups-restored          the loss after which they were searched (client/losses.h)
//   a pool's groups  L/backup/ family version    the backup is complete
//                    ... and a record's key      the record
//
// In keys, numbers have 20 decimal digits. A backup has every change that the catalog had when its version was stored.
#pragma once

#include <functional>
#include <vector>

#include "block/catalog.h"
#include "client/outages.h"

namespace cairn::block {

class CatalogBackup {
 public:
  using CallContext = client::CallContext;
  // Runs a batch in the system group, as the current manager.
  using Store = std::function<Task<Result<void>>(kv::Batch, CallContext)>;
  struct Family {
    uint64_t family = 0;
    uint64_t version = 0;
    std::vector<Record> records{};
  };

  CatalogBackup(client::Client& client, Store store) : client_(client), store_(std::move(store)) {}

  // Before the catalog is loaded. Errors: the client's; after a loss also of the groups of pools with volumes.
  Task<Result<void>> restore(CallContext context);
  // On any node: whether a manager has done that since the last loss.
  static Task<Result<bool>> is_restored(client::Client& client, CallContext context);
  // Whether the system group has gone back since restore().
  bool is_outdated() const;

  // No change of the catalog may be in flight.
  Task<Result<Family>> take(const Catalog& catalog, uint64_t family, CallContext context);
  // In place of the family's earlier ones.
  Task<Result<void>> write(const Family& backup, engine::GroupId group, CallContext context);
  bool any_exist() const { return any_exist_; }
  // Once all replicas of the system group have caught up.
  Task<Result<void>> erase_all(client::Outages& outages, CancelToken cancel);

 private:
  using Families = std::map<uint64_t, Family>;
  Task<Result<void>> restore_families(uint64_t loss, CallContext context);
  Task<Result<void>> find_newer(engine::GroupId group, Families& newest, CallContext context);
  Task<Result<void>> erase(engine::GroupId group, std::string begin, std::string end, CallContext context);

  client::Client& client_;
  Store store_;
  uint64_t loss_ = 0;
  uint64_t version_ = 0;
  bool any_exist_ = false;
};

}  // namespace cairn::block
