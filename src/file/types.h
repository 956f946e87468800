// What gateways and a file system's leader both know about files. `fields()` lists a struct's members for codec.h.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/id.h"
#include "file/packed.h"

namespace cairn::file {

inline constexpr size_t kMaxNameBytes = 255;
inline constexpr size_t kMaxSymlinkBytes = 4095;
inline constexpr uint32_t kMaxLinks = 65'000;
inline constexpr uint64_t kMaxFileBytes = INT64_MAX;
inline constexpr size_t kMaxXattrBytes = size_t{64} << 10;
inline constexpr size_t kMaxXattrBytesOfFile = size_t{128} << 10;  // names and values
inline constexpr size_t kMaxLocksOfFile = 2048;
inline constexpr size_t kMaxSnapshots = 1024;
inline constexpr size_t kMaxExports = 256;
inline constexpr size_t kMaxSessions = 1024;

inline constexpr uint64_t kRootInode = 1;
// The hidden directory in the root that has an entry for each snapshot.
inline constexpr uint64_t kSnapshotsInode = 2;
inline constexpr std::string_view kSnapshotsName = ".snapshots";

// After an unnoticed rollback, the counter of inodes repeats while clients still have handles. So an inode's number
// also has a generation, which each leader draws at random:
//
//   bit 63: 0 | bit 62: 1 | bits 44 to 61: generation | bits 0 to 43: counter
inline constexpr uint64_t kInodeHasGeneration = uint64_t{1} << 62;
inline constexpr uint64_t kInodeCounterMask = (uint64_t{1} << 44) - 1;

constexpr uint64_t inode_with_generation(uint64_t counter, uint64_t random) {
  if (counter > kInodeCounterMask) return counter;
  return kInodeHasGeneration | (random & (kInodeHasGeneration - 1) & ~kInodeCounterMask) | counter;
}

// A file, as it is now or as a snapshot has it. Inode numbers are never reused.
struct Node {
  uint64_t inode = kRootInode;
  uint32_t snapshot = 0;  // 0: the live file system

  auto operator<=>(const Node&) const = default;
  auto fields(this auto& self) { return std::tie(self.inode, self.snapshot); }
  // It differs in each snapshot, or `cp` would refuse to restore a file as being the same one.
  uint64_t file_id() const {
    return snapshot == 0 ? inode : (inode + snapshot * uint64_t{0x9e3779b97f4a7c15}) | uint64_t{1} << 63;
  }
  // What stat shows. It omits the generation, because 32-bit programs may fail on large numbers.
  uint64_t visible_id() const {
    return snapshot == 0 && (inode & kInodeHasGeneration) != 0 ? inode & kInodeCounterMask : file_id();
  }
};

// The values are NFS's, and are stored.
enum class FileType : uint8_t { none, regular, directory, block_device, character_device, symlink, socket, fifo };
constexpr FileType last_value(FileType /*unused*/) { return FileType::fifo; }

inline constexpr uint32_t kSetUid = 04000;
inline constexpr uint32_t kSetGid = 02000;
inline constexpr uint32_t kSticky = 01000;

// Times are in nanoseconds since 1970.
struct Attributes {
  FileType type = FileType::none;
  uint32_t mode = 0;  // the lowest 12 bits
  uint32_t links = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t device_major = 0;
  uint32_t device_minor = 0;
  uint64_t size = 0;
  uint64_t allocated = 0;  // bytes
  int64_t atime = 0;
  int64_t mtime = 0;
  int64_t ctime = 0;  // Invariant: grows with every change, so it serves as a change counter
  // What the file's ACL grants the caller who asked for these attributes: bit N is set if it may do all of N, which is
  // made of kMayRead, kMayWrite and kMayExecute. 0: the mode decides. Never stored, and not in a listing's entries.
  uint8_t acl_rights = 0;

  auto fields(this auto& self) {
    return std::tuple_cat(std::tie(self.type), tie_packed<24>(self.mode, self.acl_rights),
                          std::tie(self.links, self.uid, self.gid, self.device_major, self.device_minor, self.size,
                                   self.allocated, self.atime, self.mtime, self.ctime));
  }
  bool is_directory() const { return type == FileType::directory; }
};

struct AttributeChanges {
  static constexpr int64_t kNow = INT64_MIN;  // by the leader's clock

  std::optional<uint32_t> mode{};
  std::optional<uint32_t> uid{};
  std::optional<uint32_t> gid{};
  std::optional<uint64_t> size{};
  std::optional<int64_t> atime{};
  std::optional<int64_t> mtime{};

  auto fields(this auto& self) { return std::tie(self.mode, self.uid, self.gid, self.size, self.atime, self.mtime); }
};

// The mode for op::Create. A default ACL overrides the umask, so the bits that the umask removes travel in the upper
// half, which earlier releases ignore.
constexpr uint32_t mode_with_umask(uint32_t mode, uint32_t umask) {
  const uint32_t removed = mode & umask & 0777;
  return (mode & 07777 & ~removed) | removed << 16;
}
constexpr uint32_t bits_removed_by_umask(uint32_t mode) { return mode >> 16 & 0777; }

inline constexpr uint32_t kMayRead = 4;
inline constexpr uint32_t kMayWrite = 2;
inline constexpr uint32_t kMayExecute = 1;

struct Xattr {
  std::string name{};
  std::string value{};

  auto fields(this auto& self) { return std::tie(self.name, self.value); }
};

struct Caller {
  uint32_t uid = 0;
  uint32_t gid = 0;
  std::vector<uint32_t> groups{};
  // The gateway's kernel has checked permissions, and holds the file open if it has been unlinked.
  bool trusted = false;
  // Its client opens files, and goes on using them after they have been unlinked.
  bool sees_unlinked = false;
  bool smb = false;  // a node's own Samba; see Config::smb_only

  auto fields(this auto& self) {
    return std::tie(self.uid, self.gid, self.groups, self.trusted, self.sees_unlinked, self.smb);
  }
  bool is_privileged() const { return trusted || uid == 0; }
  bool owns(const Attributes& file) const { return is_privileged() || uid == file.uid; }
  bool is_in(uint32_t group) const;
  // `wanted`: kMayRead, kMayWrite and kMayExecute, or-ed. The attributes must have been loaded for this caller.
  bool may(uint32_t wanted, const Attributes& file) const;
};

// A share reservation: what an open does with a file, and what it denies to others. Both are of kMayRead and kMayWrite.
struct Share {
  uint8_t access = 0;
  uint8_t deny = 0;

  bool operator==(const Share&) const = default;
  auto fields(this auto& self) { return std::tie(self.access, self.deny); }
  Share operator|(Share other) const {
    return {static_cast<uint8_t>(access | other.access), static_cast<uint8_t>(deny | other.deny)};
  }
  bool conflicts_with(Share other) const { return (access & other.deny) != 0 || (deny & other.access) != 0; }
};

// The NFSv4 client for which a gateway has a session. After a failover, the client's new session reclaims what its
// earlier ones hold. The first three fields are hashes.
struct Claimant {
  uint64_t client = 0;   // 0: the session is the gateway's own, and can't be reclaimed
  uint64_t boot = 0;     // changes when the client restarts
  uint64_t address = 0;  // that the client has mounted
  // When its gateway met it. A session replaces no newer one, so that a late request of an earlier gateway does no
  // harm.
  int64_t since_unix_ns = 0;

  auto fields(this auto& self) { return std::tie(self.client, self.boot, self.address, self.since_unix_ns); }
  bool is_same_boot(const Claimant& other) const { return client != 0 && client == other.client && boot == other.boot; }
};

// A POSIX byte-range lock. It lasts as long as its session.
struct Lock {
  enum class Kind : uint8_t { none, shared, exclusive };

  Id128 session{};
  uint64_t owner = 0;  // within the session, or within the sessions of one Claimant
  Kind kind = Kind::none;
  uint64_t first = 0;
  uint64_t last = UINT64_MAX;  // inclusive
  uint32_t pid = 0;

  auto fields(this auto& self) {
    return std::tie(self.session, self.owner, self.kind, self.first, self.last, self.pid);
  }
};
constexpr Lock::Kind last_value(Lock::Kind /*unused*/) { return Lock::Kind::exclusive; }

// What NFS clients of one network may do.
struct Export {
  std::string network{};
  bool read_only = false;
  bool root_squash = true;
  bool privileged_ports = false;  // only from ports below 1024
  bool server_groups = false;     // the gateway looks up a user's groups

  auto fields(this auto& self) {
    return std::tuple_cat(std::tie(self.network, self.read_only, self.root_squash),
                          tie_packed<1>(self.privileged_ports, self.server_groups));
  }
};

// In place of a network, it makes op::SetExport set Config::smb_only, or clear it with `remove`.
inline constexpr std::string_view kSmbOnlyExport = "smb-only";

struct Snapshot {
  std::string name{};
  uint32_t number = 0;  // Node::snapshot
  int64_t created_unix_ns = 0;

  auto fields(this auto& self) { return std::tie(self.name, self.number, self.created_unix_ns); }
};

struct Label {
  std::string name{};
  std::string value{};

  auto fields(this auto& self) { return std::tie(self.name, self.value); }
};

// A snapshot cannot be removed while it has a label that begins with this. The rest is the name of a remote.
inline constexpr std::string_view kHoldLabelPrefix = "cairn/hold.";

// A staged file system is being restored, and clients cannot find it. No user can choose such a name.
inline constexpr std::string_view kStagedPrefix = ".restore-";
constexpr bool is_staged_name(std::string_view name) { return name.starts_with(kStagedPrefix); }

// What an administrator sets on a file system.
struct Config {
  std::string name{};
  int64_t created_unix_ns = 0;
  Id128 handle_key{};        // authenticates NFS file handles
  uint64_t quota_bytes = 0;  // 0: none
  uint64_t quota_files = 0;
  uint64_t exports_revision = 1;
  std::vector<Export> exports{};
  std::vector<Snapshot> snapshots{};  // oldest first
  // Only SMB may change files. Its clients cache under leases, which no other gateway could break.
  bool smb_only = false;

  auto fields(this auto& self) {
    return std::tie(self.name, self.created_unix_ns, self.handle_key, self.quota_bytes, self.quota_files,
                    self.exports_revision, self.exports, self.snapshots, self.smb_only);
  }
};

// Of the live file system; snapshots don't count.
struct Usage {
  uint64_t bytes = 0;
  uint64_t files = 0;
  uint64_t available_bytes = 0;  // within the quota, and an estimate of the pool's
  uint64_t available_files = 0;

  auto fields(this auto& self) { return std::tie(self.bytes, self.files, self.available_bytes, self.available_files); }
};

struct DirectoryEntry {
  std::string name{};
  Node node{};
  FileType type = FileType::none;
  uint64_t cookie = 0;  // a listing goes on behind it, also after any change or failover
  std::optional<Attributes> attributes{};

  auto fields(this auto& self) { return std::tie(self.name, self.node, self.type, self.cookie, self.attributes); }
};

}  // namespace cairn::file
