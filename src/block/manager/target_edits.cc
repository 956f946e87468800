// VolumeManager: an administrator's changes to targets and host access lists. volume_manager.h describes the calls.
//
// Invariants:
// - A change that may revoke a host's access drains the affected volumes before it succeeds.
// - An exclusively attached volume is on no other target.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/typed_text.h"
#include "block/direct/guest_record.h"
#include "block/edit_steps.h"
#include "block/targets/member_numbers.h"
#include "block/targets/target_names.h"
#include "block/volume_manager.h"
#include "control/cluster_map.h"

namespace cairn::block {
namespace {

// Drains the volume also if it is not a member.
Result<void> remove_member(CatalogEdit& edit, const std::string& target, const std::string& volume) {
  const Result<VolumeRecord> member = find_volume(edit.next(), volume);
  if (member) edit.drains.insert(member->id);
  TRY(TargetRecord from, find_target(edit.next(), target));
  if (!member) return member.error();
  if (!detach_member(from, member->id)) {
    return Error(Errc::not_found, fmt::format("volume '{1}' is not attached to target '{0}'", target, volume));
  }
  edit.put(std::move(from));
  return {};
}

void drain_members(CatalogEdit& edit, const TargetRecord& target) {
  for (const auto& [number, volume] : target.members) edit.drains.insert(volume);
}

Result<void> check_exclusion(const Catalog& catalog, const VolumeRecord& volume, std::string_view target,
                             bool exclusive) {
  for (const auto& [other, number] : catalog.places_of(volume.id)) {
    const bool is_held = catalog.targets.find(other)->second.exclusive.contains(volume.id);
    if (other == target || (!exclusive && !is_held)) continue;
    return Error(
        Errc::condition_failed,
        fmt::format("volume '{0}' is attached {2}to target '{1}'; detach it first: cairn target detach {1} {0}",
                    volume.name, other, is_held ? "exclusively " : ""));
  }
  return {};
}

}  // namespace

Task<Result<void>> VolumeManager::create_target(std::string name, TargetSettings settings, CallContext context) {
  const Id128 id = Id128::random(loop_.rng());
  co_return co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(add_target(edit, id, name));
        TRY(TargetRecord target, find_target(edit.next(), name));
        target.closed = settings.closed;
        target.labels = settings.labels;
        edit.put(std::move(target));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::restore_target(TargetRecord saved, CallContext context) {
  for (const auto& [number, volume] : saved.members) saved.retired.push_back({.number = number});
  saved.members.clear();
  saved.exclusive.clear();
  co_return co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(add_target(edit, saved.id, saved.name));
        edit.put(saved);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::update_target(std::string name, Revise<TargetSettings> revise, CallContext context) {
  return changes_.change(
      [name = std::move(name), revise = std::move(revise)](CatalogEdit& edit) -> Result<void> {
        TRY(TargetRecord target, find_target(edit.next(), name));
        TRY(TargetSettings settings, revise({.closed = target.closed, .labels = target.labels}));
        // Also if it was closed already, as in detach().
        if (settings.closed && target.hosts.empty()) drain_members(edit, target);
        target.closed = settings.closed;
        target.labels = std::move(settings.labels);
        edit.put(std::move(target));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::remove_target(std::string name, CallContext context) {
  return changes_.change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(const TargetRecord target, find_target(edit.next(), name));
        drain_members(edit, target);
        edit.erase(target);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::attach(std::string target, std::string volume, Attachment how, CallContext context) {
  const std::set<uint32_t> stale = co_await numbers_.prepare_attachment(target, context.cancel);
  co_return co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord member, find_volume(edit.next(), volume));
        TRY(add_member(edit, target, member.id, how.number, stale));
        TRY(check_exclusion(edit.next(), member, target, how.exclusive));
        // The target's hosts can write, and a saved guest would not know.
        edit.receipt = void_offer(member.id, member.layer.number, static_cast<uint32_t>(loop_.rng().next()));
        if (!how.exclusive) return {};
        TRY(TargetRecord to, find_target(edit.next(), target));
        to.exclusive.insert(member.id);
        edit.put(std::move(to));
        // The change that took it from its last target may have timed out.
        edit.pauses.insert(member.id);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::detach(std::string target, std::string volume, CallContext context) {
  Result<void> found;
  CO_TRY(co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        found = remove_member(edit, target, volume);
        return {};
      },
      context));
  co_return found;
}

Task<Result<void>> VolumeManager::admit_host(std::string target, std::string name, Revise<HostEntry> revise,
                                             CallContext context) {
  return changes_.change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(TargetRecord of, find_target(edit.next(), target));
        const auto known =
            std::ranges::find_if(of.hosts, [&](const HostEntry& one) { return is_same_name(one.name, name); });
        HostEntry before = known == of.hosts.end() ? HostEntry{} : *known;
        before.name = name;
        TRY(const HostEntry host, revise(std::move(before)));
        const auto is_printable = [](char c) { return c > ' ' && c < 0x7f; };
        if (!std::ranges::all_of(host.name, is_printable)) {
          return Error(Errc::invalid_argument, "a host name must not contain spaces or special characters");
        }
        const std::string kind = lower_case(host.name.substr(0, 4));
        if (!host.name.starts_with("nqn.") && kind != "iqn." && kind != "eui." && kind != "naa.") {
          return Error(Errc::invalid_argument,
                       "the host name must be an NQN (/etc/nvme/hostnqn) or an IQN (/etc/iscsi/initiatorname.iscsi)");
        }
        const std::vector<HostEntry> earlier = of.hosts;
        std::erase_if(of.hosts, [&](const HostEntry& entry) { return is_same_name(entry.name, host.name); });
        of.hosts.push_back(host);
        if (may_shut_out_hosts(earlier, of.hosts)) drain_members(edit, of);
        edit.put(std::move(of));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::expel_host(std::string target, std::string host, CallContext context) {
  bool found = false;
  CO_TRY(co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(TargetRecord of, find_target(edit.next(), target));
        found = std::erase_if(of.hosts, [&](const HostEntry& entry) { return is_same_name(entry.name, host); }) > 0;
        // An empty list would otherwise let in more hosts than before.
        if (found && of.hosts.empty()) of.closed = true;
        drain_members(edit, of);
        edit.put(std::move(of));
        return {};
      },
      context));
  if (found) co_return Result<void>{};
  co_return Error(Errc::not_found, fmt::format("host '{1}' is not on the access list of target '{0}'", target, host));
}

}  // namespace cairn::block
