// What gateways ask of a file system's leader. Each operation is atomic, and durable when it is answered,
// except for unstable writes.
//
// New operations go to the end of the variant. A change to an existing message needs a new method id or a trailer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/endian.h"
#include "base/time.h"
#include "file/leases/messages.h"
#include "file/status.h"
#include "file/types.h"
#include "srpc/message.h"

namespace cairn::file {

// Up to this offset, a file's data may be stored with its metadata.
inline constexpr uint32_t kInlineBytes = 16 << 10;
// A gateway's access to a chunk ends this long after it asked for it.
inline constexpr Duration kChunkWriteTime = seconds(10);
inline constexpr uint32_t kMaxEntriesOfListing = 1024;
inline constexpr size_t kMaxOpenFilesOfSession = 65'536;

// One gateway's use of a file, which keeps the file after its last name is removed.
struct Hold {
  Id128 session{};
  uint64_t sequence = 0;  // orders this session's opens and closes

  auto fields(this auto& self) { return std::tie(self.session, self.sequence); }
};

struct HeldFile {
  uint64_t inode = 0;
  Share share{};

  auto fields(this auto& self) { return std::tie(self.inode, self.share); }
};

// The range of one chunk that a write, or a hole, covers.
struct ChunkWrite {
  uint64_t ticket = 0;  // random
  uint64_t offset = 0;  // in the file
  uint32_t length = 0;
  bool punches_hole = false;

  auto fields(this auto& self) { return std::tie(self.ticket, self.offset, self.length, self.punches_hole); }
};

// How much of the range is in its first chunk.
uint32_t bytes_in_chunk(uint64_t offset, uint64_t length);

// Where a chunk of a file is, and what a gateway has to do there.
struct ChunkPlan {
  enum class Step : uint8_t {
    none,    // a hole, or inline data
    access,  // read or write `id`
    copy,    // make `id` a copy of `source` or of the inline data, and send InstallChunk
  };
  Step step = Step::none;
  Id128 id{};
  uint32_t length = 0;  // the bytes that count; the rest reads as zeroes
  uint64_t since = 0;   // the epoch of the cluster map before the chunk was made
  Id128 source{};
  uint64_t stamp = 0;  // of the mapping that is being replaced
  int64_t due = 0;     // when the copy is discarded, unless it has been installed
  uint64_t units = 0;  // of a clone's source: see Mapping

  auto fields(this auto& self) {
    return std::tie(self.step, self.id, self.length, self.since, self.source, self.stamp, self.due, self.units);
  }
};
constexpr ChunkPlan::Step last_value(ChunkPlan::Step /*unused*/) { return ChunkPlan::Step::copy; }

struct XattrsOfFile {
  uint64_t inode = 0;
  int64_t ctime = 0;
  std::vector<Xattr> list{};

  auto fields(this auto& self) { return std::tie(self.inode, self.ctime, self.list); }
};

// Each is about Request::node.
namespace op {

struct GetAttributes {};
struct SetAttributes {
  AttributeChanges changes{};
  std::optional<int64_t> if_ctime{};
  auto fields(this auto& self) { return std::tie(self.changes, self.if_ctime); }
};
struct Lookup {
  std::string name{};
  auto fields(this auto& self) { return std::tie(self.name); }
};
struct Create {
  std::string name{};
  FileType type = FileType::regular;
  AttributeChanges initial{};
  bool reuse = false;     // an existing regular file is no error, and only takes the size
  uint64_t verifier = 0;  // if not 0, an existing file that was created with it is no error
  uint32_t device_major = 0;
  uint32_t device_minor = 0;
  std::string target{};  // of a symlink
  std::optional<Hold> hold{};
  auto fields(this auto& self) {
    return std::tie(self.name, self.type, self.initial, self.reuse, self.verifier, self.device_major, self.device_minor,
                    self.target, self.hold);
  }
};
struct Link {
  Node file{};
  std::string name{};
  auto fields(this auto& self) { return std::tie(self.file, self.name); }
};
struct Remove {
  std::string name{};
  bool directory = false;
  auto fields(this auto& self) { return std::tie(self.name, self.directory); }
};
struct Rename {
  std::string name{};
  Node to_directory{};
  std::string to_name{};
  bool no_replace = false;
  auto fields(this auto& self) { return std::tie(self.name, self.to_directory, self.to_name, self.no_replace); }
};
// Swaps the files of two names.
struct Exchange {
  std::string name{};
  Node to_directory{};
  std::string to_name{};
  auto fields(this auto& self) { return std::tie(self.name, self.to_directory, self.to_name); }
};
// Raises the size to at least this, and sets the times.
struct Extend {
  uint64_t size = 0;
  auto fields(this auto& self) { return std::tie(self.size); }
};
struct ReadLink {};
struct ReadDirectory {
  uint64_t cookie = 0;  // 0: from the start, with "." and ".."
  uint32_t max_entries = kMaxEntriesOfListing;
  bool with_attributes = false;
  auto fields(this auto& self) { return std::tie(self.cookie, self.max_entries, self.with_attributes); }
};

// These four are FileClient's own: see docs/design/files.md.
struct BeginRead {
  uint64_t offset = 0;
  uint32_t length = 0;
  auto fields(this auto& self) { return std::tie(self.offset, self.length); }
};
// For a piece of a hole, `data` may be the id of the hole's last piece: once that has completed, this one does nothing.
// The pieces before Reply::offset have nothing to clear.
struct BeginWrite {
  ChunkWrite write{};
  uint64_t map_epoch = 0;
  std::string data{};  // if the write ends within kInlineBytes
  auto fields(this auto& self) { return std::tie(self.write, self.map_epoch, self.data); }
};
struct InstallChunk {
  uint64_t offset = 0;
  ChunkPlan plan{};
  auto fields(this auto& self) { return std::tie(self.offset, self.plan); }
};
struct EndWrite {
  enum class Outcome : uint8_t { written, refused, unknown };
  ChunkWrite write{};
  Id128 chunk{};
  Outcome outcome = Outcome::written;
  auto fields(this auto& self) { return std::tie(self.write, self.chunk, self.outcome); }
};
constexpr EndWrite::Outcome last_value(EndWrite::Outcome /*unused*/) { return EndWrite::Outcome::unknown; }

// An InstallChunk for a copy of inline data that also contains this write, which it completes.
struct InstallWrite {
  ChunkWrite write{};
  ChunkPlan plan{};
  bool appends = false;  // the write must still begin at the file's size
  auto fields(this auto& self) { return std::tie(self.write, self.plan, self.appends); }
};

// A BeginWrite at the file's size, up to the end of that chunk. Reply::offset is where the admitted piece begins.
struct BeginAppend {
  uint64_t ticket = 0;
  uint32_t length = 0;  // of the whole append
  uint64_t map_epoch = 0;
  std::string data{};                   // if it has at most kInlineBytes
  std::optional<uint64_t> continues{};  // asks for the second piece of the append that began at this offset
  auto fields(this auto& self) { return std::tie(self.ticket, self.length, self.map_epoch, self.data, self.continues); }
};
// For an append that spans two chunks. Both pieces count, or neither.
struct EndAppend {
  EndWrite first{};
  EndWrite second{};
  auto fields(this auto& self) { return std::tie(self.first, self.second); }
};

struct GetXattr {
  std::string name{};
  auto fields(this auto& self) { return std::tie(self.name); }
};
struct SetXattr {
  std::string name{};
  std::optional<std::string> value{};  // none: remove it
  bool must_exist = false;
  bool must_be_new = false;
  auto fields(this auto& self) { return std::tie(self.name, self.value, self.must_exist, self.must_be_new); }
};
// Reply::data has each name, followed by a zero byte.
struct ListXattrs {};
// Reads ahead for a cache. Reply::data is a vector of XattrsOfFile, without files that are gone or have large ones.
struct ReadXattrs {
  static constexpr size_t kMaxFiles = 256;
  std::vector<uint64_t> inodes{};
  auto fields(this auto& self) { return std::tie(self.inodes); }
};
// These two are for NFS. Reply::data is an AclPair.
struct GetAcls {};
// Of each ACL: none leaves it as it is, and an empty one removes it.
struct SetAcls {
  std::optional<std::string> access{};
  std::optional<std::string> inherited{};
  auto fields(this auto& self) { return std::tie(self.access, self.inherited); }
};

// Ends the sessions of the claimant's earlier boots.
struct BeginSession {
  Id128 session{};
  uint32_t lease_seconds = 0;
  Claimant claimant{};
  bool ends_reclaim = false;  // also ends its other sessions, with what has not been reclaimed
  auto fields(this auto& self) { return std::tie(self.session, self.lease_seconds, self.claimant, self.ends_reclaim); }
};
// Several times in each lease. A new leader learns from it which files are open.
struct RenewSession {
  Hold hold{};
  std::vector<HeldFile> open_files{};
  bool ends_reclaim = false;
  auto fields(this auto& self) { return std::tie(self.hold, self.open_files, self.ends_reclaim); }
};
struct EndSession {
  Id128 session{};
  auto fields(this auto& self) { return std::tie(self.session); }
};
// Also when the session's share reservation shrinks.
struct Open {
  Hold hold{};
  Share share{};        // of all its opens of the file
  Share added{};        // by this one; checked against other sessions
  uint32_t rights = 0;  // that the caller needs: kMayRead, kMayWrite
  bool reclaim = false;
  auto fields(this auto& self) { return std::tie(self.hold, self.share, self.added, self.rights, self.reclaim); }
};
// The session's last use of the file has ended.
struct Close {
  Hold hold{};
  auto fields(this auto& self) { return std::tie(self.hold); }
};
// Kind::none unlocks. With Status::locked, Reply::conflict is in the way.
struct SetLock {
  Lock lock{};
  bool only_test = false;
  bool reclaim = false;  // its owner must hold it already, under any of its claimant's sessions
  auto fields(this auto& self) { return std::tie(self.lock, self.only_test, self.reclaim); }
};

// These three are FileClient's own, too. Reply::offset is where the data or hole begins, or with Reply::more_entries
// where the search goes on. The end of the file counts as a hole.
struct Seek {
  uint64_t offset = 0;
  bool hole = false;
  auto fields(this auto& self) { return std::tie(self.offset, self.hole); }
};
// Plans a copy of the source's chunk at that offset. Step::none: it has none there.
// With a plan, Reply::offset is the source's size.
struct BeginClone {
  Node source{};
  uint64_t source_offset = 0;
  uint64_t map_epoch = 0;
  auto fields(this auto& self) { return std::tie(self.source, self.source_offset, self.map_epoch); }
};
// The copy replaces the chunk in which the range is. The range begins with the chunk, and ends with it or the file.
struct InstallClone {
  ChunkWrite range{};
  ChunkPlan plan{};
  auto fields(this auto& self) { return std::tie(self.range, self.plan); }
};

// The rest is about the whole file system.
struct Format {
  Config config{};
  uint64_t chunk_family = 0;  // random
  auto fields(this auto& self) { return std::tie(self.config, self.chunk_family); }
};
// Reply::offset is the number of sessions.
struct Describe {};
struct SetQuota {
  std::optional<uint64_t> bytes{};
  std::optional<uint64_t> files{};
  auto fields(this auto& self) { return std::tie(self.bytes, self.files); }
};
// What isn't named stays as the network's export has it, or gets its default.
struct SetExport {
  std::string network{};
  bool remove = false;
  std::optional<bool> read_only{};
  std::optional<bool> root_squash{};
  std::optional<bool> privileged_ports{};
  auto fields(this auto& self) {
    return std::tie(self.network, self.remove, self.read_only, self.root_squash, self.privileged_ports);
  }
};
// A SetExport that also sets Export::server_groups.
struct SetExportWithGroups {
  SetExport change{};
  bool server_groups = false;
  auto fields(this auto& self) { return std::tie(self.change, self.server_groups); }
};
struct CreateSnapshot {
  std::string name{};
  auto fields(this auto& self) { return std::tie(self.name); }
};
// Succeeds when no write that began before the newest snapshot can land in it any more.
struct AwaitSnapshot {};
struct RemoveSnapshot {
  std::string name{};
  auto fields(this auto& self) { return std::tie(self.name); }
};
struct Destroy {
  bool with_content = false;
  auto fields(this auto& self) { return std::tie(self.with_content); }
};

// The rest is for backups.
struct CreateLabeledSnapshot {
  std::string name{};
  std::vector<Label> labels{};
  int64_t created_unix_ns = 0;  // by the clock that decides its retention; the leader's may be wrong
  auto fields(this auto& self) { return std::tie(self.name, self.labels, self.created_unix_ns); }
};
// Does nothing if the snapshot is gone. RemoveSnapshot fails with Status::locked while there is a hold.
struct HoldSnapshot {
  uint32_t number = 0;
  std::string holder{};
  bool release = false;
  auto fields(this auto& self) { return std::tie(self.number, self.holder, self.release); }
};
// Increments Config::exports_revision, so that requests with the old one fail.
struct Fence {};
// A Fence that turns a staged file system into an ordinary one.
struct Publish {
  std::string name{};
  std::vector<Export> exports{};
  auto fields(this auto& self) { return std::tie(self.name, self.exports); }
};

// Each of these replaces one record of Request::node in a staged file system. The sender makes the counts of links and
// entries agree with the names before it publishes.
struct ImportInode {
  Attributes attributes{};  // FileType::none removes the inode with its data
  uint64_t parent = 0;
  uint64_t entries = 0;
  std::string target{};
  auto fields(this auto& self) { return std::tie(self.attributes, self.parent, self.entries, self.target); }
};
struct ImportName {
  std::string name{};
  uint64_t inode = 0;  // 0 removes the name
  auto fields(this auto& self) { return std::tie(self.name, self.inode); }
};
struct ImportXattr {
  std::string name{};
  std::optional<std::string> value{};  // none: remove it
  auto fields(this auto& self) { return std::tie(self.name, self.value); }
};

}  // namespace op

using Operation =
    std::variant<op::GetAttributes, op::SetAttributes, op::Lookup, op::Create, op::Link, op::Remove, op::Rename,
                 op::ReadLink, op::ReadDirectory, op::BeginRead, op::BeginWrite, op::InstallChunk, op::EndWrite,
                 op::GetXattr, op::SetXattr, op::ListXattrs, op::BeginSession, op::RenewSession, op::EndSession,
                 op::Open, op::Close, op::SetLock, op::Format, op::Describe, op::SetQuota, op::SetExport,
                 op::CreateSnapshot, op::AwaitSnapshot, op::RemoveSnapshot, op::Destroy, op::Seek, op::BeginClone,
                 op::InstallClone, op::BeginAppend, op::EndAppend, op::Exchange, op::Extend, op::SetExportWithGroups,
                 op::InstallWrite, op::CreateLabeledSnapshot, op::HoldSnapshot, op::Fence, op::Publish, op::ImportInode,
                 op::ImportName, op::ImportXattr, op::GetAcls, op::SetAcls, op::ReadXattrs>;

template <typename... T>
bool is_any_of(const Operation& operation) {
  return (std::holds_alternative<T>(operation) || ...);
}
// Whether a second execution could have another result. Such a request has an id.
bool needs_id(const Operation& operation);
// Whether it is a step of a write or an append.
bool is_write(const Operation& operation);

// For NFS's WRITE and COMMIT: docs/design/files.md. Every request that is not
// `unstable` commits the unstable writes of the files that it looks at.
enum class Stability : uint8_t {
  unreported,  // stable, and the reply has no verifier; the only choice with a LeaseClaim
  stable,
  unstable,
};
constexpr Stability last_value(Stability /*unused*/) { return Stability::unstable; }

struct Durability {
  uint64_t verifier = 0;  // changes whenever unstable writes may have been lost; 0: not reported
  bool unstable = false;  // the write is durable only once a stable request for its file returns the same verifier

  auto fields(this auto& self) { return std::tie(self.verifier, self.unstable); }
};

struct Request {
  Id128 file_system{};
  Node node{};
  Caller caller{};
  uint64_t exports_revision = 0;  // by which the gateway has admitted its client; 0: exports don't apply
  // A request whose id has succeeded within the last minutes succeeds again, without an effect.
  Id128 id{};
  Operation operation{};
  Id128 session{};     // if not zero, the request relies on locks of this session, and fails once it has expired
  LeaseClaim claim{};  // travels only in a LeasedFileCall
  // Travels as a trailer of a FileCall, unless it has this value.
  Stability stability = Stability::unreported;

  auto fields(this auto& self) {
    return std::tie(self.file_system, self.node, self.caller, self.exports_revision, self.id, self.operation,
                    self.session);
  }
};

// A file's attributes around an operation. `before` is given only with a change, and both are of one atomic step.
struct Transition {
  std::optional<Attributes> before{};
  std::optional<Attributes> after{};

  auto fields(this auto& self) { return std::tie(self.before, self.after); }
};

struct Reply {
  Status status = Status::ok;
  Node node{};        // that was found, made, linked, read or changed
  Transition file{};  // of `node`
  Transition directory{};
  Transition to_directory{};
  std::string data{};  // a symlink's target, an xattr, or inline data
  std::vector<DirectoryEntry> entries{};
  bool more_entries = false;
  ChunkPlan chunk{};
  std::optional<Lock> conflict{};
  std::optional<Config> config{};
  Usage usage{};
  uint64_t offset = 0;
  bool holds_locks = false;  // the lock's owner, on this file, afterwards
  bool created = false;      // by this Create, or by one with its verifier
  LeaseGrants leases{};      // travel only in a LeasedFileCall
  Durability durability{};   // travels as a trailer, if it has a verifier

  auto fields(this auto& self) {
    return std::tie(self.status, self.node, self.file, self.directory, self.to_directory, self.data, self.entries,
                    self.more_entries, self.chunk, self.conflict, self.config, self.usage, self.offset,
                    self.holds_locks, self.created);
  }
  bool ok() const { return status == Status::ok; }
};

std::string encode_message(const Request& request);
std::string encode_message(const Reply& reply);
[[nodiscard]] bool decode_message(std::string_view bytes, Request& request);
[[nodiscard]] bool decode_message(std::string_view bytes, Reply& reply);

// For a LeasedFileCall.
[[nodiscard]] bool decode_with_leases(std::string_view bytes, Request& request);
[[nodiscard]] bool decode_with_leases(std::string_view bytes, Reply& reply);

// The encoded message is in the tail or in the data (replica/small_or_data.h).
struct FileCall {
  static constexpr srpc::MethodId kId{0x0801};
  static constexpr std::string_view kName = "file_call";
  static constexpr size_t kMaxBytes = size_t{1} << 20;
  struct Request {
    Le32 group;
  };
  using Reply = srpc::None;
};

// For a client that is no node. The reply's data is the cluster map.
struct FetchMap {
  static constexpr srpc::MethodId kId{0x0802};
  static constexpr std::string_view kName = "fetch_map";
  static constexpr bool kIdempotent = true;
  using Request = srpc::None;
  using Reply = srpc::None;
};

}  // namespace cairn::file
