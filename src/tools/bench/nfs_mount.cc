#include "tools/bench/nfs_mount.h"

#include <fmt/format.h>

#include <utility>

#include "tools/bench/nfs_wire.h"

namespace cairn::bench {
namespace {

constexpr OncConnection::Program kPortMapper{100'000, 2, "rpcbind"};
constexpr OncConnection::Program kNfsService{100'003, 3, "NFS"};
constexpr OncConnection::Program kMountService{100'005, 3, "MOUNT"};
constexpr uint16_t kPortMapperPort = 111;
constexpr uint16_t kStandardNfsPort = 2049;

Address with_port(Address address, uint16_t port) {
  address.set_port(port);
  return address;
}

// 0: the program is not registered.
Result<uint16_t> registered_port(OncConnection& mapper, const OncConnection::Program& program) {
  constexpr uint32_t kGetPort = 3;
  const std::string arguments = XdrWriter().u32(program.number).u32(program.version).u32(IPPROTO_TCP).u32(0).take();
  TRY(const std::string results, mapper.call(kGetPort, arguments));
  XdrReader reader(results);
  const uint32_t port = reader.at_most(UINT16_MAX);
  if (!reader.ok()) return nfs3::malformed("GETPORT");
  return static_cast<uint16_t>(port);
}

Result<void> find_ports(NfsMount::Name& name) {
  uint16_t port = name.server.port();
  if (port == 0) {
    if (auto mapper = OncConnection::open(with_port(name.server, kPortMapperPort), kPortMapper)) {
      TRY(port, registered_port(*mapper, kNfsService));
      if (name.mount_port == 0) {
        TRY(name.mount_port, registered_port(*mapper, kMountService));
      }
    }
  }
  name.server.set_port(port == 0 ? kStandardNfsPort : port);
  if (name.mount_port == 0) name.mount_port = name.server.port();
  return {};
}

Result<std::string> root_handle(const NfsMount::Name& name) {
  constexpr uint32_t kMnt = 1;
  TRY(OncConnection connection, OncConnection::open(with_port(name.server, name.mount_port), kMountService));
  Result<std::string> results = connection.call(kMnt, XdrWriter().opaque(name.path).take());
  if (results.code() == Errc::unsupported)
    return Error(Errc::unsupported, results.error().message() + ": specify the port of MOUNT with --mount-port");
  if (!results) return results;
  XdrReader reader(*results);
  if (const uint32_t status = reader.u32(); status != 0) return nfs3::failure("mounting " + name.path, status);
  const std::string_view handle = reader.opaque(nfs3::kMaxHandleBytes);
  if (!reader.ok()) return nfs3::malformed("MNT");
  return std::string(handle);
}

Result<void> unless_missing(const Result<std::string>& removed) {
  if (removed || removed.code() == Errc::not_found) return {};
  return removed.error();
}

}  // namespace

NfsMount::NfsMount(Name name, OncConnection connection, std::string root)
    : name_(std::move(name)), connection_(std::move(connection)), root_(std::move(root)) {}

Result<NfsMount> NfsMount::open(Name name) {
  TRY(find_ports(name));
  TRY(std::string root, root_handle(name));
  TRY(OncConnection connection, OncConnection::open(name.server, kNfsService));
  NfsMount mount(std::move(name), std::move(connection), std::move(root));
  TRY(mount.read_limits());
  return mount;
}

Result<void> NfsMount::reconnect() {
  TRY(connection_, OncConnection::open(name_.server, kNfsService));
  return {};
}

void NfsMount::unmount() const {
  constexpr uint32_t kUmnt = 3;
  auto connection = OncConnection::open(with_port(name_.server, name_.mount_port), kMountService);
  if (connection) (void)connection->call(kUmnt, XdrWriter().opaque(name_.path).take());
}

Result<std::string> NfsMount::call(std::string_view what, uint32_t procedure, std::string_view arguments) {
  TRY(const std::string results, connection_.call(procedure, arguments));
  XdrReader reader(results);
  const uint32_t status = reader.u32();
  if (!reader.ok()) return nfs3::malformed(what);
  if (status != 0) return nfs3::failure(what, status);
  return std::string(reader.rest());
}

Result<void> NfsMount::read_limits() {
  TRY(const std::string results, call("FSINFO", nfs3::kFsInfo, nfs3::handle_arguments(root_)));
  XdrReader reader(results);
  nfs3::skip_attributes(reader);
  read_bytes_max_ = reader.u32();
  reader.u64();  // rtpref and rtmult
  write_bytes_max_ = reader.u32();
  if (!reader.ok() || read_bytes_max_ == 0 || write_bytes_max_ == 0) return nfs3::malformed("FSINFO");
  return {};
}

Result<std::string> NfsMount::lookup(std::string_view directory, std::string_view name) {
  const std::string what = fmt::format("LOOKUP of {}", name);
  TRY(const std::string results, call(what, nfs3::kLookup, nfs3::name_arguments(directory, name)));
  XdrReader reader(results);
  const std::string_view handle = reader.opaque(nfs3::kMaxHandleBytes);
  if (!reader.ok()) return nfs3::malformed(what);
  return std::string(handle);
}

// The handle in the response to CREATE and MKDIR is optional, so both look it up.
Result<std::string> NfsMount::find_or_create_file(std::string_view directory, std::string_view name) {
  if (auto found = lookup(directory, name); found.code() != Errc::not_found) return found;
  TRY(call(fmt::format("CREATE of {}", name), nfs3::kCreate, nfs3::create_arguments(directory, name)));
  return lookup(directory, name);
}

Result<std::string> NfsMount::find_or_create_directory(std::string_view directory, std::string_view name) {
  if (auto found = lookup(directory, name); found.code() != Errc::not_found) return found;
  TRY(call(fmt::format("MKDIR of {}", name), nfs3::kMkdir, nfs3::mkdir_arguments(directory, name)));
  return lookup(directory, name);
}

Result<uint64_t> NfsMount::size_of(std::string_view file) {
  constexpr size_t kSizeOffset = 20;
  TRY(const std::string results, call("GETATTR", nfs3::kGetAttr, nfs3::handle_arguments(file)));
  XdrReader reader(results);
  reader.fixed(kSizeOffset);
  const uint64_t size = reader.u64();
  if (!reader.ok()) return nfs3::malformed("GETATTR");
  return size;
}

Result<void> NfsMount::remove_file(std::string_view directory, std::string_view name) {
  return unless_missing(call(fmt::format("REMOVE of {}", name), nfs3::kRemove, nfs3::name_arguments(directory, name)));
}

Result<void> NfsMount::remove_directory(std::string_view directory, std::string_view name) {
  return unless_missing(call(fmt::format("RMDIR of {}", name), nfs3::kRmdir, nfs3::name_arguments(directory, name)));
}

}  // namespace cairn::bench
