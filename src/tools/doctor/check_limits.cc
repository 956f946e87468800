#include <fmt/format.h>

#include <charconv>
#include <string_view>

#include "base/units.h"
#include "tools/doctor/checks.h"

namespace cairn::srpc::doctor {
namespace {

// An arena of one reactor, registered as a whole.
constexpr uint64_t kLockedMemoryWanted = 256 * kMiB;
constexpr uint64_t kDescriptorsNeeded = 1024;
constexpr uint64_t kDescriptorsWanted = 16384;
constexpr int kCapIpcLock = 14;

// The soft limit in the text of /proc/self/limits.
std::optional<uint64_t> soft_limit(const std::string& text, std::string_view name) {
  const size_t at = text.find(name);
  if (at == std::string::npos) return std::nullopt;
  const size_t from = text.find_first_not_of(' ', at + name.size());
  if (from == std::string::npos) return std::nullopt;
  if (text.compare(from, 9, "unlimited") == 0) return kUnlimited;
  return leading_number(std::string_view(text).substr(from));
}

bool may_lock_anything(const Machine& machine) {
  const auto text = value_of(machine.read("/proc/self/status").value_or(""), "CapEff");
  if (!text) return false;
  uint64_t capabilities = 0;
  std::from_chars(text->data(), text->data() + text->size(), capabilities, 16);
  return (capabilities >> kCapIpcLock & 1) != 0;
}

void check_memlock(const Machine& machine, const std::string& limits, bool rdma, Findings& findings) {
  const auto limit = soft_limit(limits, "Max locked memory");
  if (!limit) {
    findings.add(Level::unknown, "memlock", "/proc/self/limits doesn't report the locked memory limit");
    return;
  }
  const std::string text =
      fmt::format("locked memory: {}", *limit == kUnlimited ? "unlimited" : format_size_exact(*limit));
  if (*limit != kUnlimited && may_lock_anything(machine)) {
    findings.add(Level::ok, "memlock", text + ", but CAP_IPC_LOCK overrides the limit");
  } else if (*limit < kLockedMemoryWanted) {
    findings.add(
        rdma ? Level::error : Level::note, "memlock",
        text + (rdma ? ": RDMA can't register its memory" : ": enough without RDMA"),
        "LimitMEMLOCK=infinity in the unit, '--ulimit memlock=-1' for a container, or '* - memlock unlimited' in "
        "/etc/security/limits.conf");
  } else {
    findings.add(Level::ok, "memlock", text);
  }
}

void check_descriptors(const std::string& limits, Findings& findings) {
  const auto limit = soft_limit(limits, "Max open files");
  if (!limit) {
    findings.add(Level::unknown, "descriptors", "/proc/self/limits doesn't report the limit of open files");
    return;
  }
  const Level level = *limit < kDescriptorsNeeded   ? Level::error
                      : *limit < kDescriptorsWanted ? Level::note
                                                    : Level::ok;
  findings.add(level, "descriptors",
               *limit == kUnlimited
                   ? "open files: unlimited"
                   : fmt::format("open files: {}; each connection needs one, or two over shared memory", *limit),
               level == Level::ok ? "" : "LimitNOFILE=1048576 in the unit, or 'ulimit -n 1048576'");
}

void check_huge_pages(const Machine& machine, Findings& findings) {
  const std::string info = machine.read("/proc/meminfo").value_or("");
  const std::string total = value_of(info, "HugePages_Total").value_or("0");
  const std::string free = value_of(info, "HugePages_Free").value_or("0");
  const std::string transparent = machine.read("/sys/kernel/mm/transparent_hugepage/enabled").value_or("");
  if (total != "0") {
    findings.add(Level::ok, "huge pages", fmt::format("{} reserved, {} free", total, free),
                 free == "0" ? "all are in use: the next arena gets normal pages" : "");
  } else if (transparent.contains("[always]") || transparent.contains("[madvise]")) {
    findings.add(Level::ok, "huge pages", "none reserved; transparent huge pages are enabled and will be used");
  } else {
    findings.add(
        Level::note, "huge pages", "none reserved, and transparent huge pages are disabled: expect more TLB misses",
        "echo madvise > /sys/kernel/mm/transparent_hugepage/enabled, or 'sysctl vm.nr_hugepages=N' (2 MiB each)");
  }
}

// Anonymous, so the size of /dev/shm doesn't matter; the control group's memory does. SRPC's can't become executable,
// so vm.memfd_noexec doesn't matter either.
void check_shared_memory(Findings& findings) {
  findings.add(
      Level::ok, "shared memory",
      "uses memfds, regardless of vm.memfd_noexec; they count as the client's memory, and /dev/shm isn't used");
}

void check_io_uring(const Machine& machine, Findings& findings) {
  const auto made = machine.try_io_uring();
  if (made) {
    findings.add(
        Level::ok, "io_uring",
        fmt::format("works, Linux {}", machine.read("/proc/sys/kernel/osrelease").value_or("of unknown version")));
    return;
  }
  const auto disabled = machine.read_number("/proc/sys/kernel/io_uring_disabled").value_or(0);
  std::string fix = "use Linux 6.1 or newer, and in a container a seccomp profile that permits io_uring";
  if (disabled != 0) fix = "sysctl kernel.io_uring_disabled=0";
  findings.add(Level::error, "io_uring",
               fmt::format("can't create a ring for SRPC's reactors: {}", made.error().message()), fix);
}

}  // namespace

void check_limits(const Machine& machine, bool rdma, Findings& findings) {
  const std::string limits = machine.read("/proc/self/limits").value_or("");
  check_io_uring(machine, findings);
  check_memlock(machine, limits, rdma, findings);
  check_descriptors(limits, findings);
  check_huge_pages(machine, findings);
  check_shared_memory(findings);
}

}  // namespace cairn::srpc::doctor
