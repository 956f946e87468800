#include "csi/node/nvme_fabrics.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <linux/nvme_ioctl.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <span>

#include "base/decimal.h"
#include "base/fd.h"
#include "csi/common/addresses.h"
#include "csi/common/text.h"
#include "csi/node/nvme_sysfs.h"
#include "csi/node/system.h"

namespace cairn::csi {
namespace {

constexpr const char* kFabricsDevice = "/dev/nvme-fabrics";
// The size of the discovery log's header, and of each entry.
constexpr size_t kLogEntryBytes = 1024;

// Returns the new controller's name.
Result<std::string> create_controller(const NvmeLogin& login, const Address& gateway, const std::string& options) {
  TRY(check_reachable(gateway));
  const std::string line = fmt::format("transport=tcp,traddr={},trsvcid={},hostnqn={},hostid={},{}{}", host_of(gateway),
                                       gateway.port(), login.identity.nqn, login.identity.host_id, options,
                                       login.secret.empty() ? "" : ",dhchap_secret=" + login.secret);
  const Fd fabrics(::open(kFabricsDevice, O_RDWR | O_CLOEXEC));
  if (!fabrics) return os_error(kFabricsDevice);
  if (::write(fabrics.get(), line.data(), line.size()) < 0) {
    const int number = errno;
    const char* hint = number == EINVAL && !login.secret.empty()
                           ? "the kernel may lack NVMe authentication, or the secret may be malformed"
                           : "the logs of this node's kernel and of that gateway say why";
    return Error(Errc::unavailable,
                 fmt::format("{} ({})", os_error("NVMe connect to " + gateway.to_string(), number).message(), hint));
  }
  // "instance=3,cntlid=1"
  std::array<char, 128> reply{};
  if (::read(fabrics.get(), reply.data(), reply.size() - 1) < 0) return os_error(kFabricsDevice);
  for (const std::string_view field : split_text(reply.data(), ',')) {
    if (field.starts_with("instance=")) return fmt::format("nvme{}", field.substr(9));
  }
  return Error(Errc::io_error, fmt::format("{} names no new controller", kFabricsDevice));
}

Result<void> submit_admin_read(const std::string& controller_name, nvme_admin_cmd command, std::span<std::byte> data) {
  const std::string device = "/dev/" + controller_name;
  const Fd controller(::open(device.c_str(), O_RDONLY | O_CLOEXEC));
  command.addr = reinterpret_cast<uintptr_t>(data.data());
  command.data_len = static_cast<uint32_t>(data.size());
  const int status = controller ? ::ioctl(controller.get(), NVME_IOCTL_ADMIN_CMD, &command) : -1;
  if (status < 0) return os_error(device);
  if (status == 0) return {};
  return Error(Errc::unavailable,
               fmt::format("{}: command {:#x} failed with status {:#x}", device, +command.opcode, status));
}

Result<std::string> read_log_piece(const std::string& controller, size_t first_entry, size_t count) {
  constexpr uint8_t kGetLogPage = 0x02;
  constexpr uint32_t kDiscoveryLog = 0x70;
  std::string piece(count * kLogEntryBytes, '\0');
  nvme_admin_cmd command{};
  command.opcode = kGetLogPage;
  command.cdw10 = kDiscoveryLog | static_cast<uint32_t>(piece.size() / 4 - 1) << 16;
  command.cdw12 = static_cast<uint32_t>(first_entry * kLogEntryBytes);
  TRY(submit_admin_read(controller, command, std::as_writable_bytes(std::span(piece))));
  return piece;
}

// A change between two pieces can hide a gateway, which the next discovery finds.
Result<std::string> read_discovery_log(const std::string& controller) {
  constexpr size_t kEntriesPerPiece = 64;
  constexpr uint64_t kMaxEntries = 65'536;
  TRY(const std::string header, read_log_piece(controller, 0, 1));
  uint64_t count = 0;
  std::memcpy(&count, header.data() + 8, sizeof count);
  count = std::min(count, kMaxEntries);
  std::string entries;
  for (size_t first = 0; first < count; first += kEntriesPerPiece) {
    TRY(const std::string piece, read_log_piece(controller, first + 1, std::min(kEntriesPerPiece, count - first)));
    entries += piece;
  }
  return entries;
}

}  // namespace

Result<void> check_nvme_kernel() {
  if (::access(kFabricsDevice, F_OK) != 0) {
    if (const Result<void> loaded = run_tool({"modprobe", "nvme-tcp"}); !loaded) {
      return Error(Errc::condition_failed,
                   "this node needs the kernel module nvme-tcp, and can't load it: " + loaded.error().message());
    }
  }
  const Result<std::string> multipath = read_text("/sys/module/nvme_core/parameters/multipath");
  // A kernel that always uses it, as that of RHEL 10, has only its policy as a parameter.
  if (multipath ? *multipath == "Y" : ::access("/sys/module/nvme_core/parameters/iopolicy", F_OK) == 0) return {};
  return Error(Errc::condition_failed, "this node needs native NVMe multipath: boot it with nvme_core.multipath=Y");
}

Result<void> connect_nvme_path(const NvmeLogin& login, const Address& gateway, const std::string& subsystem) {
  // The default of a queue for each CPU would use up the connections of a gateway with a few dozen large nodes.
  TRY(create_controller(login, gateway,
                        fmt::format("nqn={},ctrl_loss_tmo=-1,reconnect_delay=2,nr_io_queues=8", subsystem)));
  return {};
}

Result<std::vector<Address>> discover_nvme_gateways(const NvmeLogin& login, const Address& gateway,
                                                    const std::string& subsystem) {
  TRY(const std::string name,
      create_controller(login, gateway, fmt::format("nqn={},ctrl_loss_tmo=0", kNvmeDiscoverySubsystem)));
  const Result<std::string> entries = read_discovery_log(name);
  // The kernel has removed it itself if its connection has failed.
  (void)write_text(NvmeController{.name = name}.attribute("delete_controller"), "1");
  if (!entries) return entries.error();
  return gateways_in_log(*entries, subsystem);
}

Result<std::vector<uint32_t>> active_nvme_namespaces(const std::string& controller_name) {
  constexpr uint8_t kIdentify = 0x06;
  constexpr uint32_t kActiveNamespaceList = 0x02;
  std::vector<uint32_t> ids(1024);
  nvme_admin_cmd command{};
  command.opcode = kIdentify;
  command.cdw10 = kActiveNamespaceList;
  TRY(submit_admin_read(controller_name, command, std::as_writable_bytes(std::span(ids))));
  std::erase(ids, 0);
  return ids;
}

std::vector<Address> gateways_in_log(std::string_view entries, std::string_view subsystem) {
  constexpr char kTcp = 3;
  std::vector<Address> gateways;
  for (; entries.size() >= kLogEntryBytes; entries.remove_prefix(kLogEntryBytes)) {
    const auto field = [&entries](size_t offset, size_t bytes) {
      const std::string_view padded = entries.substr(offset, bytes);
      return padded.substr(0, padded.find_first_of(std::string_view(" \0", 2)));
    };
    const auto port = parse_decimal<uint16_t>(field(32, 32));
    if (entries[0] != kTcp || field(256, 256) != subsystem || !port) continue;
    if (const Result<Address> address = Address::parse(field(512, 256), *port)) gateways.push_back(*address);
  }
  return gateways;
}

}  // namespace cairn::csi
