// The data directory: what a node keeps besides its devices.
//
//   DATA/                 0700
//   ├── lock              held (flock) by the running cairnd, with its pid
//   ├── node.json         format version, cluster and node identity, the devices that belong to it
//   ├── credentials.json  0600  the access key made at first start
//   ├── admin_token       0600  the bearer token of the admin API
//   ├── cluster_key       0600  keys that prove to other nodes that this one belongs to the cluster (srpc/key_file.h)
//   ├── cluster.json      0600  in a cluster: see cluster/cluster_file.h
//   ├── rotation          0600  from the first rotation of the secrets on: see rotation/rotation_file.h
//   ├── etcd/             in a cluster: data, certificates and log of this node's etcd member
//   ├── device0           the default device file
//   └── store/            RocksDB: the cluster map, and the metadata of devices that aren't self-contained
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/fd.h"
#include "base/id.h"
#include "base/rng.h"
#include "base/status.h"
#include "base/time.h"
#include "srpc/key_ring.h"

namespace cairn::node {

// Raised when an older cairnd could no longer read the directory or the devices.
inline constexpr uint32_t kNodeFormat = 1;

struct Identity {
  Id128 cluster_id;
  Id128 node_id;
  int64_t created_unix_ns = 0;
};

struct Credentials {
  std::string access_key;
  std::string secret_key;
};

// A device that was formatted for this node.
struct KnownDevice {
  Id128 id;
  std::string path;
};

// An open data directory; owned by one process at a time.
class DataDirectory {
 public:
  // Creates what is missing, locks it, and reads or makes the identity and the secrets. Errors: busy (with the pid of
  // the holder), unsupported (a newer format), corrupt (a file that isn't ours or is damaged), permission_denied,
  // no_space, not_found (the parent).
  // A new identity is one of `cluster`, or without it of a new cluster.
  static Result<DataDirectory> open(const std::string& path, Rng& rng, const WallClock& clock, Id128 cluster = {});
  // Whether a node has been started there.
  static bool is_used(const std::string& path);
  // Keeps other processes out of a directory that is not open. Errors: busy.
  static Result<Fd> take_lock(const std::string& path);
  // Before the first open(): the secrets that it is to find instead of making its own. `cluster_keys`: a key file.
  static Result<void> provide(const std::string& path, const std::string& cluster_keys, const std::string& admin_token,
                              const Credentials& credentials);
  // Before open(): writes these files, by name and in this order.
  static Result<void> restore(const std::string& path, const std::vector<std::pair<std::string, std::string>>& files);

  const std::string& path() const { return path_; }
  // For messages that are read elsewhere.
  std::string absolute_path() const;
  const Identity& identity() const { return identity_; }
  const Credentials& credentials() const { return credentials_; }
  const std::string& admin_token() const { return admin_token_; }
  // As the file has them: the first proves. At least one.
  const std::vector<srpc::SharedKey>& cluster_keys() const { return cluster_keys_; }
  const std::vector<KnownDevice>& devices() const { return devices_; }

  std::string default_device_path() const { return path_ + "/device0"; }
  static std::string journal_marks_in(const std::string& path) { return path + "/journal_marks"; }
  std::string rotation_path() const { return path_ + "/rotation"; }
  std::string store_path() const { return path_ + "/store"; }

  // Durable when it returns: where a start looks for the device, unless it is told otherwise. From the first one on,
  // the node has been used, and a start makes nothing anew.
  Result<void> remember_device(KnownDevice device);
  Result<void> forget_device(Id128 device);
  // Durable when it returns.
  Result<void> replace_secrets(std::vector<srpc::SharedKey> cluster_keys, std::string admin_token);

 private:
  Result<void> load_or_create_identity(Rng& rng, const WallClock& clock);
  Result<void> load_or_create_secrets(Rng& rng);
  Result<void> save_identity() const;

  std::string path_;
  Fd lock_;
  Identity identity_;
  std::vector<KnownDevice> devices_;
  Credentials credentials_;
  std::string admin_token_;
  std::vector<srpc::SharedKey> cluster_keys_;
};

// For the CLI: the token in a data directory, and the endpoint that a node wrote there when it became ready.
std::string admin_token_path(const std::string& data_directory);

}  // namespace cairn::node
