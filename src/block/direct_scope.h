// DirectScope: the sessions and the records of the system group that the direct clients of some volumes need.
#pragma once

#include <string_view>
#include <vector>

#include "base/id.h"
#include "client/client.h"
#include "reactor/loop.h"
#include "srpc/client_key.h"

namespace cairn::block {

// A reader's identity names its slot. With a client key it must begin like that key, or it could name a foreign slot.
Id128 reader_identity(const srpc::PublicKey& key, Id128 identity);

struct DirectScope {
  srpc::PublicKey key{};
  std::vector<Id128> volumes{};
  bool read_only = false;

  bool may_read(std::string_view record) const;
  bool may_apply(const kv::Batch& batch) const;
  // `gateway`: the data of a request to join.
  bool may_join(std::string_view gateway) const;
};

// Waits until the groups have applied the writes that they have accepted. False: one did not respond.
Task<bool> await_accepted_writes(Loop& loop, client::Client& client, CancelToken cancel);

}  // namespace cairn::block
