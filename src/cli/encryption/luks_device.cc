#include "cli/encryption/luks_device.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fs.h>
#include <pwd.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "base/fd.h"
#include "cli/encryption/luks_tools.h"
#include "cli/stop_signals.h"

namespace cairn::cli {
namespace {

constexpr const char* kCrypttab = "/etc/crypttab";
constexpr size_t kMaxMappingName = 64;
// The size of a LUKS2 header. It also covers all places where other formats have their signatures.
constexpr size_t kLuksHeaderBytes = size_t{16} << 20;
constexpr off_t kMinLuksDeviceBytes = off_t{64} << 20;
constexpr off_t kLuksSectorBytes = 4096;

bool is_on_machine(const std::string& path) { return ::access(path.c_str(), F_OK) == 0; }

Result<void> zero_both_ends(const std::string& path) {
  const Fd device(::open(path.c_str(), O_WRONLY | O_EXCL | O_CLOEXEC));
  if (!device) return error_from_errno(errno, "open " + path);
  const std::vector<char> zeroes(kLuksHeaderBytes);
  for (const off_t offset : {off_t{0}, ::lseek(device.get(), 0, SEEK_END) - std::ssize(zeroes)}) {
    if (::pwrite(device.get(), zeroes.data(), zeroes.size(), offset) != std::ssize(zeroes) ||
        ::fsync(device.get()) != 0)
      return error_from_errno(errno, "zero " + path);
  }
  return {};
}

// A node zeroes the start of a removed device first, and notes its progress in the last MiB (zero_device.cc).
Result<void> check_erasure_has_ended(const Fd& disk, const std::string& device) {
  constexpr std::string_view kStamp = "cairn erasing ";
  std::string found(kStamp.size(), '\0');
  const off_t offset = ::lseek(disk.get(), 0, SEEK_END) - (off_t{1} << 20);
  if (::pread(disk.get(), found.data(), found.size(), offset) != std::ssize(found))
    return error_from_errno(errno, "read " + device);
  if (found != kStamp) return {};
  return Error(Errc::already_exists, device +
                                         " is only partly erased, and the rest would stay readable; start its node and "
                                         "let it finish, or zero the whole device");
}

}  // namespace

LuksDevice::LuksDevice(Options options) : options_(std::move(options)), recovery_key_(random_passphrase()) {
  if (options_.owner.empty()) options_.owner = ::getpwnam("cairn") != nullptr ? "cairn" : "root";
}

Result<void> LuksDevice::check() {
  TRY(options_.unlock.check());
  if (!options_.name.empty()) TRY(check_name());
  if (::getpwnam(options_.owner.c_str()) == nullptr)
    return Error(Errc::invalid_argument, fmt::format("--owner: there is no user '{}'", options_.owner));
  TRY(check_blank());
  if (!run_luks_step("find", {"cryptsetup", "--version"}))
    return Error(Errc::unsupported, "cryptsetup is missing: install the package cryptsetup-bin");
  return options_.unlock.test();
}

Result<void> LuksDevice::check_name() const {
  const std::string& name = options_.name;
  const auto allowed = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-' || c == '_'; };
  if (name.size() > kMaxMappingName || name.starts_with('-') || !std::ranges::all_of(name, allowed))
    return Error(Errc::invalid_argument, "--name has at most 64 letters, digits, '_' and '-', and no '-' first");
  bool is_taken = is_on_machine(path());
  std::ifstream table(kCrypttab);
  for (std::string line; !is_taken && std::getline(table, line);) {
    std::string first;
    std::istringstream(line) >> first;
    is_taken = first == name;
  }
  if (!is_taken) return {};
  return Error(Errc::already_exists, fmt::format("/dev/mapper or {} already has the name {}", kCrypttab, name));
}

Result<void> LuksDevice::check_blank() {
  std::string& device = options_.device;
  struct stat status{};
  if (::stat(device.c_str(), &status) != 0) return error_from_errno(errno, device);
  if (!S_ISBLK(status.st_mode))
    return Error(Errc::invalid_argument,
                 device + " is not a block device; put device files on an encrypted file system");
  if (::geteuid() != 0) return Error(Errc::permission_denied, "only root can encrypt a device");
  device = std::filesystem::absolute(device).string();
  const Fd disk(::open(device.c_str(), O_RDONLY | O_EXCL | O_CLOEXEC));
  if (!disk && errno == EBUSY)
    return Error(Errc::already_exists, device + " is in use; if a node has it, drain and remove it first");
  if (!disk) return error_from_errno(errno, "open " + device);
  if (const off_t size = ::lseek(disk.get(), 0, SEEK_END); size < kMinLuksDeviceBytes || size % kLuksSectorBytes != 0)
    return Error(Errc::invalid_argument,
                 device + " must have at least 64 MiB, and a multiple of 4 KiB; use a partition");
  TRY(const std::string types, run_luks_step("look for data", {"wipefs", "--noheadings", "--output=TYPE", device}));
  if (!types.empty()) {
    return Error(Errc::already_exists, fmt::format("{0} holds data ({1}); to discard it, run wipefs --all {0} and zero "
                                                   "its first MiB",
                                                   device, types.substr(0, types.find('\n'))));
  }
  std::string start(size_t{1} << 20, '\0');
  if (::pread(disk.get(), start.data(), start.size(), 0) != std::ssize(start))
    return error_from_errno(errno, "read " + device);
  if (start.find_first_not_of('\0') != std::string::npos) {
    return Error(Errc::already_exists, device +
                                           " holds data. If it is a device of Cairn, drain and remove it; to "
                                           "discard other data, zero its first MiB");
  }
  TRY(check_erasure_has_ended(disk, device));
  unsigned short rotates = 1;
  rotational_ = ::ioctl(disk.get(), BLKROTATIONAL, &rotates) != 0 || rotates != 0;
  return {};
}

Result<void> LuksDevice::create() {
  TRY(check_blank());  // again, since a Tang server may have taken any time
  defer_stop_signals();
  // The key is random, so a costly derivation would only slow down the boot.
  TRY(run_luks_step(
      "format",
      {"cryptsetup", "luksFormat", "--batch-mode", "--type=luks2", "--cipher=aes-xts-plain64", "--key-size=512",
       "--sector-size=4096", "--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000", "--key-file=-", options_.device},
      recovery_key_));
  Result<void> done = bind_and_open();
  if (done) done = register_for_boot();
  if (done) return done;
  if (is_open_) {
    ::unlink(rule_path().c_str());
    (void)run_luks_step("close", {"cryptsetup", "close", options_.name});
  }
  const char* const state =
      zero_both_ends(options_.device)
          ? "is blank again"
          : "keeps an unused LUKS header: close its mapping with cryptsetup, and zero its first 16 MiB";
  return Error(done.code(), fmt::format("{}; {} {}", done.error().message(), options_.device, state));
}

Result<void> LuksDevice::bind_and_open() {
  TRY(uuid_, run_luks_step("format", {"cryptsetup", "luksUUID", options_.device}));
  if (options_.name.empty()) options_.name = "cairn-" + uuid_.substr(0, 8);
  TRY(options_.unlock.enroll(options_.device, recovery_key_));
  // The header keeps these flags for whoever opens the device later.
  std::vector<std::string> command{"cryptsetup", "open", "--persistent", "--allow-discards", "--key-file=-"};
  if (!rotational_) command.insert(command.end(), {"--perf-no_read_workqueue", "--perf-no_write_workqueue"});
  command.insert(command.end(), {options_.device, options_.name});
  TRY(run_luks_step("open", command, recovery_key_));
  is_open_ = true;
  // A new mapping reads as noise, which a node takes for another program's data.
  return zero_both_ends(path());
}

Result<void> LuksDevice::register_for_boot() const {
  std::string digits = uuid_;
  std::erase(digits, '-');
  const std::string rule =
      fmt::format(R"(SUBSYSTEM=="block", ENV{{DM_UUID}}=="CRYPT-LUKS2-{}-*", OWNER="{}")", digits, options_.owner);
  TRY(write_system_file(rule_path(), rule + "\n", O_TRUNC, 0644));
  // These fail on a machine without udev, where nothing resets the owner either.
  if (run_luks_step("reload", {"udevadm", "control", "--reload"}))
    (void)run_luks_step("settle", {"udevadm", "settle", "--timeout=10"});
  TRY(run_luks_step("set the owner", {"chown", "--", options_.owner, path()}));
  // With nofail the boot goes on, and clevis retries until the network is up. The last line may lack its end.
  const std::string& key_file = options_.unlock.key_file;
  const std::string line =
      fmt::format("\n{} UUID={} {} luks,nofail\n", options_.name, uuid_, key_file.empty() ? "none" : key_file);
  return write_system_file(kCrypttab, line, O_APPEND, 0644);
}

std::vector<std::string> LuksDevice::boot_warnings() const {
  std::vector<std::string> warnings;
  if (!is_on_machine("/lib/systemd/system-generators/systemd-cryptsetup-generator"))
    warnings.emplace_back("it stays locked at boot until you install systemd-cryptsetup");
  if (options_.unlock.key_file.empty() && !is_on_machine("/usr/libexec/clevis-luks-askpass"))
    warnings.emplace_back("it stays locked at boot until you install clevis-systemd");
  return warnings;
}

}  // namespace cairn::cli
