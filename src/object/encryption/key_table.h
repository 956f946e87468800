// KeyTable: reads and writes the records of master keys and of the key server, without a cache.
//
// Every write requires the key server's record to be as it was read. So once that record has changed, a scan finds all
// keys that were stored under the old settings.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "object/core.h"
#include "object/key_records.h"

namespace cairn::object {

class KeyTable {
 public:
  // Both are empty if there is no such record.
  template <typename Record>
  struct Stored {
    std::optional<std::string> bytes{};
    std::optional<Record> record{};
  };
  using Server = Stored<KeyServer>;
  using Key = Stored<MasterKey>;

  KeyTable(const Base& base, CallContext context) : base_(base), context_(context) {}

  Task<Result<Server>> read_server() const;
  Task<Result<Key>> read_key(std::string name) const;
  Task<Result<std::vector<MasterKey>>> list_keys() const;
  // Without `after`, these erase the record. Errors: condition_failed, if a record has changed.
  Task<Result<void>> write_key(const Server& server, const Key& before, std::optional<MasterKey> after) const;
  Task<Result<Server>> write_server(const Server& before, std::optional<KeyServer> after) const;
  // Objects in other groups are unreadable without their keys, so these must outlive the loss of a device.
  Task<void> await_copies() const;

 private:
  template <typename Record>
  Task<Result<Stored<Record>>> read(std::string key) const;
  client::CallContext call() const;

  const Base& base_;
  CallContext context_;
};

}  // namespace cairn::object
