// Gate: checks every call that a reactor gets with a client key. A method without a rule is refused.
//
// A refusal is permission_denied. If the rights can't be determined the error is unavailable, and clients try again.
#pragma once

#include <string>

#include "client_keys/file_rights.h"
#include "client_keys/key_table.h"
#include "client_keys/volume_rights.h"
#include "srpc/server.h"

namespace cairn::client_keys {

class Gate final : public srpc::ClientGate {
 public:
  // All outlive the gate, which outlives the server's connections.
  struct Context {
    srpc::Server& server;
    const WallClock& wall_clock;
    file::FileClient& files;
    VolumeRights::AnnouncedLayer announced_layer;
    Counter& refusals;
    // The one lease that clients may renew, and for how long.
    Id128 alarm_lease;
    Duration alarm_time;
  };

  explicit Gate(const Context& context);

  void start() { keys_.start(); }
  Task<void> close() { return keys_.close(); }

  Result<srpc::SharedKey> find(const srpc::PublicKey& client, Time since) override;
  Task<Result<void>> admit(const srpc::PublicKey& client, srpc::ClientCall& call, srpc::CallContext& context) override;

 private:
  bool review();
  Task<Result<bool>> allows(const KeyRecord& key, srpc::ClientCall& call, srpc::CallContext& context);
  Task<Result<bool>> allows_chunk(const KeyRecord& key, Id128 chunk, ChunkAccess access, client::CallContext context);
  Task<Result<bool>> allows_record(const KeyRecord& key, std::string record, client::CallContext context);
  // Answers a scan of the volume catalog with the key's own volumes.
  Task<Result<bool>> answer_scan(const KeyRecord& key, srpc::ClientCall& call, srpc::CallContext& context);
  bool allows_for_any_key(const srpc::ClientCall& call) const;

  const Context context_;
  client::Client& client_;
  KeyTable keys_;
  FileRights files_;
  VolumeRights volumes_;
};

}  // namespace cairn::client_keys
