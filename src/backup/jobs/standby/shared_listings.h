// SharedListings: recent listings of chains, which all standbys of a term share. Each standby needs those of all other
// members of its group, so their requests would otherwise grow with the square of its size.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "backup/jobs/named_locks.h"
#include "backup/repository/repository.h"

namespace cairn::backup {

class SharedListings {
 public:
  SharedListings(Loop& loop, Duration lifetime) : loop_(loop), lifetime_(lifetime), reads_(loop) {}

  // As Repository::list_readable(), but up to `lifetime` old. `url` is that of the repository. Errors are not shared.
  Task<Result<BackupListing>> list(Repository& repository, std::string url, std::string chain, size_t newest,
                                   CancelToken cancel);

 private:
  struct Shared {
    BackupListing listing{};
    Time expires{};
  };

  Loop& loop_;
  const Duration lifetime_;
  NamedLocks reads_;
  std::map<std::string, Shared> listings_;
  Time next_sweep_;
};

}  // namespace cairn::backup
