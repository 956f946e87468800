#include "csi/node/nvme_host.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "base/blocking_backoff.h"
#include "base/decimal.h"
#include "base/log.h"
#include "csi/common/text.h"
#include "csi/node/disk.h"

namespace cairn::csi {
namespace {

// Longer than the keep-alive timeout, so a path that is still live afterwards has a gateway that responds.
constexpr Duration kScanTime = seconds(10);
// A new session has all numbers again. Another reset so soon would only disturb the other volumes.
constexpr Duration kResetInterval = seconds(600);
// The kernel no longer reconnects a dropped path. In a rolling restart, it must be back before the last other one goes.
constexpr Duration kHurriedInterval = seconds(5);
constexpr Duration kHurryTime = seconds(3600);
// Discovery lists no more.
constexpr size_t kEnoughPaths = 16;

// The gateway announces changes, so `rescan` is only for an event that was missed.
template <typename Done, typename Rescan>
void poll_kernel(Done done, Rescan rescan) {
  constexpr int kPollsPerRescan = 20;
  BlockingBackoff backoff({milliseconds(50)}, kScanTime);
  for (int polls = 1; !done() && backoff.wait(); ++polls) {
    if (polls % kPollsPerRescan == 0) rescan();
  }
}

void rescan_path(const NvmeController& path) { (void)write_text(path.attribute("rescan_controller"), "1"); }

bool is_device_of(const std::string& device, const Id128& volume) {
  struct stat status{};
  if (::stat(device.c_str(), &status) != 0 || !S_ISBLK(status.st_mode)) return false;
  const std::optional<NvmeDisk> disk = NvmeDisk::with_number(status.st_rdev);
  return disk && disk->uuid == uuid_text(volume);
}

}  // namespace

NvmeIdentity NvmeHost::identity(const std::string& subsystem, bool scoped) const {
  return scoped ? NvmeIdentity::scoped(options_.driver_name, options_.node_name, subsystem)
                : NvmeIdentity::of(options_.driver_name, options_.node_name);
}

NvmeHost::Paths NvmeHost::own_paths() const {
  Paths paths = list_nvme_controllers();
  std::erase_if(paths, [this](const NvmeController& path) {
    return path.host_nqn != identity(path.subsystem, true).nqn && path.host_nqn != identity(path.subsystem, false).nqn;
  });
  return paths;
}

NvmeHost::Paths NvmeHost::paths_to(const std::string& subsystem) const {
  Paths paths = own_paths();
  std::erase_if(paths, [&subsystem](const NvmeController& path) { return path.subsystem != subsystem; });
  return paths;
}

// The file may be ahead of the target or behind it. The kernel deletes a path whose secret is refused.
Result<std::string> NvmeHost::choose_secret(const PublishContext& context, const Paths& paths) const {
  const auto fits = [&context](const std::string& secret) {
    return context.secret_id.empty() || context.secret_id == id_of_secret(secret);
  };
  for (const NvmeController& path : paths) {
    if (std::string secret = path.secret(); fits(secret)) return secret;
  }
  if (context.secret_id == id_of_secret("")) return std::string();
  TRY(std::string secret, read_optional_secret(options_.secret_file));
  if (fits(secret)) return secret;
  return Error(Errc::condition_failed,
               "this node's NVMe secret is not that of its target: if that lasts for minutes after a change of the "
               "secret, drain and uncordon the node");
}

Result<OpenDisk> NvmeHost::open_volume(const PublishContext& context, const Id128& volume) {
  TRY(check_nvme_kernel());
  TRY(connect(context));
  Sighting seen = await_volume(context, volume);
  if (!seen.lacking.empty()) {
    renew_sessions(seen.lacking);
    seen = await_volume(context, volume);
  }
  if (!seen.device.empty()) {
    OpenDisk disk{seen.device, Fd(::open(seen.device.c_str(), O_RDONLY | O_CLOEXEC))};
    // Again, because only now the name can't pass to another disk.
    if (disk.file && is_device_of(disk.device, volume)) return disk;
  }
  return Error(Errc::unavailable,
               fmt::format("the volume does not appear as namespace {} of {}: 'cairn target show' tells "
                           "whether it is attached, and whether this node is connected",
                           context.namespace_id, context.subsystem));
}

Result<void> NvmeHost::connect(const PublishContext& context) {
  const std::scoped_lock held(changing_);
  const std::string& subsystem = context.subsystem;
  const Paths paths = paths_to(subsystem);
  NvmeLogin own{.identity = identity(subsystem, context.scoped_host)};
  TRY(own.secret, choose_secret(context, paths));
  for (const NvmeController& path : paths) {
    if (own.secret.empty() || path.secret() == own.secret) continue;
    if (const Result<void> changed = write_text(path.attribute("dhchap_secret"), own.secret); !changed) {
      return Error(Errc::condition_failed,
                   "can't change the NVMe secret; if that persists, reboot this node: " + changed.error().message());
    }
  }
  const auto is_path = [&paths](const Address& one) {
    return std::ranges::count(paths, one, &NvmeController::gateway) > 0;
  };
  const auto live = static_cast<size_t>(std::ranges::count(paths, true, &NvmeController::live));
  if (live > 0 && (live >= kEnoughPaths || std::ranges::all_of(context.servers, is_path))) return {};
  Result<void> connected = discover_and_connect(own, subsystem, context.servers);
  if (connected || std::ranges::none_of(paths_to(subsystem), &NvmeController::live)) return connected;
  LOG(warn, "can't add an NVMe path, so I/O uses the live ones: {}", connected.error().message());
  return {};
}

Result<void> NvmeHost::discover_and_connect(const NvmeLogin& own, const std::string& subsystem,
                                            const std::vector<Address>& gateways) {
  // A driver that was killed has left these.
  for (const NvmeController& left : list_nvme_controllers()) {
    if (left.subsystem == kNvmeDiscoverySubsystem && left.host_nqn == own.identity.nqn)
      (void)write_text(left.attribute("delete_controller"), "1");
  }
  const Paths paths = paths_to(subsystem);
  std::vector<Address> asked;
  for (const NvmeController& path : paths) {
    if (path.live) asked.push_back(path.gateway);
  }
  asked.insert(asked.end(), gateways.begin(), gateways.end());

  Result<std::vector<Address>> found = Error(Errc::unavailable, "no path is live");
  for (size_t i = 0; i < asked.size() && !found; ++i) found = discover_nvme_gateways(own, asked[i], subsystem);
  if (!found) return found.error();
  if (found->empty()) {
    return Error(Errc::condition_failed,
                 fmt::format("Cairn does not offer {} to this node: give the driver an NVMe secret and drain the node, "
                             "or add the node's network to volumes.open_networks on all of Cairn's nodes",
                             subsystem));
  }
  Result<void> outcome;
  for (const Address& gateway : *found) {
    if (std::ranges::count(paths, gateway, &NvmeController::gateway) > 0) continue;
    if (Result<void> connected = connect_nvme_path(own, gateway, subsystem); !connected) {
      outcome = std::move(connected);
    } else {
      LOG(info, "connected to {} at {}", subsystem, gateway.to_string());
    }
  }
  return outcome;
}

NvmeHost::Sighting NvmeHost::await_volume(const PublishContext& context, const Id128& volume) const {
  Sighting seen;
  const auto is_complete = [&] {
    seen = {};
    for (const NvmeController& path : paths_to(context.subsystem)) {
      if (!path.live) continue;
      // Under another ID, it is the disk of an earlier attachment, which is about to be removed.
      const std::optional<NvmeNamespace> found = path.namespace_of(volume);
      if (!found || found->id != context.namespace_id) {
        seen.lacking.push_back(path);
      } else if (is_device_of(found->device, volume)) {
        seen.device = found->device;
      }
    }
    return !seen.device.empty() && seen.lacking.empty();
  };
  poll_kernel(is_complete, [&seen] { std::ranges::for_each(seen.lacking, rescan_path); });
  return seen;
}

// A session never sees a second volume under one number (docs/design/block-gateways.md). A reset begins a new one, and
// unlike a disconnect it keeps the other volumes' disks even if this is their only path.
void NvmeHost::renew_sessions(const Paths& paths) {
  const std::scoped_lock held(changing_);
  for (const NvmeController& path : paths) {
    const auto last = last_reset_.find(path.name);
    if (last != last_reset_.end() && clock_.now() < last->second + kResetInterval) continue;
    last_reset_[path.name] = clock_.now();
    LOG(info, "resetting the path through {}, which does not show a volume", path.gateway.to_string());
    // It returns when the path is live again. If it is not, the others must stay.
    if (const Result<void> reset = write_text(path.attribute("reset_controller"), "1"); !reset) {
      LOG(warn, "{}", reset.error().message());
      return;
    }
  }
}

Result<uint64_t> NvmeHost::await_size(const std::string& device, const Id128& volume, uint64_t bytes) {
  const auto rescan = [&] {
    for (const NvmeController& path : own_paths()) {
      if (path.namespace_of(volume)) rescan_path(path);
    }
  };
  poll_kernel([&] { return disk_bytes(device).value_or(bytes) >= bytes; }, rescan);
  TRY(const uint64_t present, disk_bytes(device));
  if (present >= bytes) return present;
  return Error(Errc::unavailable,
               fmt::format("{} has {} bytes, not {}: the controller must expand it first", device, present, bytes));
}

Result<void> NvmeHost::check_progress(const std::string& device, const Id128& volume) {
  TRY(const uint64_t bytes, disk_bytes(device));
  bool has_live_path = false;
  DiskActivity activity;
  for (const NvmeController& path : own_paths()) {
    const std::optional<NvmeNamespace> found = path.namespace_of(volume);
    if (!found) continue;
    // The kernel also avoids a path of another size. I/O then waits at the multipath disk, and no path counts it.
    const std::string sectors = read_text(path.attribute(found->path + "/size")).value_or("");
    const bool has_size = parse_decimal<uint64_t>(sectors).value_or(0) * 512 == bytes;
    has_live_path = has_live_path || (path.live && path.gives_access_to(*found) && has_size);
    activity.add(read_text(path.attribute(found->path + "/stat")).value_or(""),
                 read_text(path.attribute(found->path + "/inflight")).value_or(""));
  }
  if (!has_live_path)
    return Error(Errc::unavailable, "the volume has no usable path, so I/O waits: see 'cairn health'");
  if (!stalls_.is_stalled(device, activity, clock_.now())) return {};
  return Error(Errc::unavailable, "the volume's I/O makes no progress: see 'cairn health'");
}

std::set<std::string> NvmeHost::devices() const {
  std::set<std::string> found;
  for (const NvmeController& path : own_paths()) {
    for (const NvmeNamespace& one : path.namespaces()) found.insert(one.device);
  }
  return found;
}

// A path that is down, or whose gateway is cut off, does not learn of a detach. Its disk stays, with its I/O waiting,
// and the kernel refuses the volume's next attachment as a duplicate.
void NvmeHost::drop_outdated_paths(const std::string& subsystem) {
  const Paths paths = paths_to(subsystem);
  const auto is_up = [](const NvmeController& path) {
    const std::vector<NvmeNamespace> all = path.namespaces();
    const auto is_accessible = [&path](const NvmeNamespace& one) { return path.gives_access_to(one); };
    return path.live && (all.empty() || std::ranges::any_of(all, is_accessible));
  };
  const auto live = std::ranges::find_if(paths, is_up);
  if (live == paths.end()) return;
  for (const NvmeController& path : paths) {
    if (is_up(path)) continue;
    std::vector<NvmeNamespace> only_there = path.namespaces();
    for (const NvmeNamespace& shared : live->namespaces()) std::erase(only_there, shared);
    if (only_there.empty()) continue;
    // A new path may just not have scanned them yet, and their disks would be lost with this one.
    const Result<std::vector<uint32_t>> active = active_nvme_namespaces(live->name);
    const auto is_active = [&active](const NvmeNamespace& one) { return std::ranges::count(*active, one.id) > 0; };
    if (!active || std::ranges::any_of(only_there, is_active)) continue;
    LOG(info, "dropping the path through {}, which is down and holds a detached volume", path.gateway.to_string());
    if (write_text(path.attribute("delete_controller"), "1")) dropped_[path.gateway.to_string()] = clock_.now();
  }
}

void NvmeHost::maintain_paths() {
  const std::scoped_lock held(changing_);
  std::map<std::string, NvmeLogin> hosts;  // by subsystem
  for (const NvmeController& path : own_paths()) {
    if (path.live && path.subsystem != kNvmeDiscoverySubsystem) {
      const bool scoped = path.host_nqn == identity(path.subsystem, true).nqn;
      hosts[path.subsystem] = {identity(path.subsystem, scoped), path.secret()};
    }
    if (path.live) dropped_.erase(path.gateway.to_string());
  }
  for (const auto& [subsystem, host] : hosts) drop_outdated_paths(subsystem);

  const Time now = clock_.now();
  std::erase_if(dropped_, [now](const auto& entry) { return entry.second + kHurryTime < now; });
  const Duration interval =
      dropped_.empty() ? options_.discovery_interval : std::min(options_.discovery_interval, kHurriedInterval);
  if (last_discovery_ && now < *last_discovery_ + interval) return;
  last_discovery_ = now;
  for (const auto& [subsystem, host] : hosts) {
    if (const Result<void> connected = discover_and_connect(host, subsystem, {}); !connected)
      LOG(warn, "can't add paths to {}: {}", subsystem, connected.error().message());
  }
}

}  // namespace cairn::csi
