// SMB accounts and shares. Restored files name their users by uid, and their ACLs by the machine SID and the uid.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "gateway/smb/server.h"
#include "gateway/smb/share_catalog.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

// A batch has a limited size, and each account is compared with all others.
constexpr size_t kSmbAccountsPerBatch = 200;

// Its timeout starts with this call.
smb::ShareCatalog share_catalog(const RestoreRun& run) { return {*run.services.files, run.services.call()}; }

Result<smb::Shares> saved_shares(RestoreRun& run) {
  if (run.services.files == nullptr || run.services.smb == nullptr)
    return Error(Errc::unsupported, "this node can't restore SMB shares");
  return smb::decode_shares(run.archive[Section::smb]["shares"]);
}

Task<Result<void>> change_shares(const RestoreRun& run, std::function<Result<void>(smb::Shares&)> edit) {
  if (run.is_dry()) {
    CO_TRY(smb::Shares trial, co_await share_catalog(run).read());
    co_return edit(trial);
  }
  CO_TRY(co_await share_catalog(run).change(std::move(edit)));
  co_return Result<void>();
}

Result<Outcome> add_smb_account(const RestoreRun& run, smb::Shares& all, const smb::Account& saved) {
  const auto other = std::ranges::find(all.accounts, saved.uid, &smb::Account::uid);
  if (other != all.accounts.end() && other->user != saved.user) {
    return Error(Errc::already_exists,
                 fmt::format("user '{0}' has its uid {1}, and so owns its restored files; give it another with 'cairn "
                             "user password {0} --uid N'",
                             other->user, saved.uid));
  }
  if (run.missing_users.contains(saved.user)) return Outcome::skip("its user is not restored");
  if (const smb::Account* current = all.find_account(saved.user)) {
    if (current->uid != saved.uid) {
      return Error(
          Errc::condition_failed,
          fmt::format("it has the uid {0}, but its restored files have {1}; run 'cairn user password {2} --uid "
                      "{1}', or cancel the job",
                      current->uid, saved.uid, saved.user));
    }
    return current->fields() == saved.fields() ? Outcome() : Outcome::exists();
  }
  smb::Account checked = saved;
  TRY(all.set_uid(checked, saved.uid));
  const uint32_t next_uid = all.next_uid;
  TRY(smb::Account* const account, all.ensure_account(saved.user, saved.user_id));
  *account = std::move(checked);
  all.next_uid = next_uid;
  return Outcome();
}

Task<Result<Outcome>> restore_domain(RestoreRun& run, smb::Domain saved) {
  CO_TRY(const smb::Shares current, co_await share_catalog(run).read_head());
  if (current.domain && (current.domain->dns_name != saved.dns_name || current.domain->first_id != saved.first_id)) {
    co_return Error(Errc::condition_failed,
                    fmt::format("the restored files belong to users of {} with ids from {}, but SMB is in {} with ids "
                                "from {}; run 'cairn domain leave' and restore again, or cancel the job",
                                saved.dns_name, saved.first_id, current.domain->dns_name, current.domain->first_id));
  }
  if (current.domain)
    co_return current.domain->without_passwords() == saved.without_passwords() ? Outcome() : Outcome::exists();
  saved.is_restored = true;
  CO_TRY(co_await change_shares(run, [&](smb::Shares& all) { return all.domain ? Result<void>() : all.join(saved); }));
  co_return Outcome();
}

// A user's own grant overrides those of its groups, so without it a group may give the user more.
bool exceeds_missing_grant(const smb::GroupGrant& group, const smb::Share& share, const smb::Share& saved) {
  return std::ranges::any_of(saved.grants, [&](const smb::Grant& grant) {
    return grant.role < group.role && std::ranges::count(share.grants, grant.user, &smb::Grant::user) == 0;
  });
}

size_t count_missing_grants(const smb::Share& share, const smb::Share& saved) {
  const auto missing_from = [](const auto& all) {
    return [&all](const auto& grant) { return std::ranges::count(all, grant) == 0; };
  };
  return std::ranges::count_if(saved.grants, missing_from(share.grants)) +
         std::ranges::count_if(saved.groups, missing_from(share.groups));
}

Outcome outcome_of_share(size_t missing_grants, bool existed) {
  if (missing_grants == 0) return {};
  const std::string lack = fmt::format(
      "without {} of its users and groups; once they are restored, remove the share and restore again, or see 'cairn "
      "share allow'",
      missing_grants);
  return existed ? Outcome::skip("it already exists, " + lack) : Outcome{lack};
}

// A file system that is restored again needs its shares again.
std::string checkpoint_name(const smb::Share& share) { return share.file_system_id.to_string() + share.name; }

Task<Result<Outcome>> restore_share(RestoreRun& run, const smb::Shares& saved, smb::Share share) {
  const auto local = run.local_ids.find({backup::SourceKind::file_system, share.file_system_id});
  if (local == run.local_ids.end())
    co_return Outcome::skip(fmt::format("its file system '{}' is not restored; {}", share.file_system, kByHandAdvice));
  share.file_system_id = local->second;
  CO_TRY(smb::Shares before, co_await share_catalog(run).read());
  const auto current = before.find_share(share.name);
  if (current && (*current)->file_system_id != share.file_system_id)
    co_return Outcome::skip("a share of another file system has this name; remove that, and restore again");
  if (!current && run.has_restored("share", checkpoint_name(share))) {
    // Its removal has opened the file system on purpose.
    run.unshared.erase(local->first.second);
    co_return Outcome::revoked();
  }
  smb::Server& server = *run.services.smb;
  // With shares, the port may belong to this node's own Samba.
  if (before.shares.empty()) CO_TRY(co_await server.check());
  // What a complete share lacks later has been revoked.
  size_t missing =
      current && !run.has_restored("share", checkpoint_name(share)) ? count_missing_grants(**current, share) : 0;
  if (run.is_dry()) co_return outcome_of_share(missing, current.has_value());
  const auto add = [&](smb::Shares& all) -> Result<void> {
    if (all.shares.empty()) {
      TRY(all.ctdb_port, server.choose_ctdb_port());
    }
    smb::Share added = share;
    std::erase_if(added.grants, [&](const smb::Grant& grant) {
      const smb::Account* then = saved.find_account(grant.user);
      const smb::Account* now = all.find_account(grant.user);
      return then == nullptr || now == nullptr || then->user_id != now->user_id;
    });
    std::erase_if(added.groups, [&](const smb::GroupGrant& grant) {
      return run.missing_rights.contains(grant.group) || exceeds_missing_grant(grant, added, share);
    });
    missing = count_missing_grants(added, share);
    return all.add_share(std::move(added));
  };
  if (!current) {
    // The backup of the files may be older than the share.
    CO_TRY(co_await share_catalog(run).choose_posix_acls(share, share.posix_acls));
    CO_TRY(co_await share_catalog(run).prepare_top_directory(share, /*keeps_mode=*/true));
    CO_TRY(co_await change_shares(run, add));
  }
  CO_TRY(co_await share_catalog(run).apply_profile(share.file_system_id));
  if (missing == 0) run.set_restored("share", checkpoint_name(share));
  co_return outcome_of_share(missing, current.has_value());
}

// Any other role counts as wider.
bool is_within_share(const smb::Share& share, const smb::Share& saved) {
  const auto is_within = [&](const smb::GroupGrant& grant) {
    return std::ranges::count(saved.groups, grant) > 0 && !exceeds_missing_grant(grant, share, saved);
  };
  return share.name == saved.name && (share.encrypted || !saved.encrypted) && (share.smb_only || !saved.smb_only) &&
         (!share.posix_acls || saved.posix_acls) && std::ranges::all_of(share.groups, is_within) &&
         std::ranges::all_of(share.grants,
                             [&](const smb::Grant& grant) { return std::ranges::count(saved.grants, grant) > 0; });
}

Task<Result<void>> report_wider_shares(RestoreRun& run, std::vector<smb::Share> saved) {
  std::map<Id128, Id128> saved_ids;  // by local id
  for (const auto& [key, local] : run.local_ids) {
    if (key.first == backup::SourceKind::file_system) saved_ids[local] = key.second;
  }
  if (saved_ids.empty() || run.services.files == nullptr) co_return Result<void>();
  CO_TRY(const smb::Shares current, co_await share_catalog(run).read());
  for (const smb::Share& share : current.shares) {
    const auto covers = [&](const smb::Share& old) {
      return old.file_system_id == saved_ids.at(share.file_system_id) && is_within_share(share, old);
    };
    if (!saved_ids.contains(share.file_system_id) || std::ranges::any_of(saved, covers)) continue;
    run.set_restored("share", checkpoint_name(share), false);
    run.report.add({"access", share.name}, Error(Errc::condition_failed,
                                                 "this share grants access that the saved configuration does not; "
                                                 "remove it and restore again, or cancel the job"));
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> restore_smb_accounts(RestoreRun& run) {
  if (run.archive[Section::smb].empty()) co_return Result<void>();
  CO_TRY(const smb::Shares saved, saved_shares(run));
  std::vector<Result<Outcome>> outcomes;
  Id128 sid_cluster;
  size_t first = 0;
  const auto merge = [&](smb::Shares& all) {
    if (all.accounts.empty()) all.sid_cluster = saved.sid_cluster;
    sid_cluster = all.sid_cluster.is_zero() ? run.services.client.map().cluster : all.sid_cluster;
    // A new user must not inherit the files of one that was removed.
    all.next_uid = std::max(all.next_uid, saved.next_uid);
    all.domain_ranges.add_older(saved.domain_ranges);
    while (outcomes.size() > first) outcomes.pop_back();
    for (size_t i = first; i < std::min(first + kSmbAccountsPerBatch, saved.accounts.size()); ++i)
      outcomes.push_back(add_smb_account(run, all, saved.accounts[i]));
    return Result<void>();
  };
  do {
    CO_TRY(co_await change_shares(run, merge));
    first = outcomes.size();
  } while (first < saved.accounts.size());
  for (size_t i = 0; i < outcomes.size(); ++i) run.report.add({"smb_account", saved.accounts[i].user}, outcomes[i]);
  if (saved.domain) run.report.add({"smb", "domain"}, co_await restore_domain(run, *saved.domain));
  if (sid_cluster != saved.sid_cluster) {
    run.report.add({"smb", "machine SID"},
                   Outcome::skip("this cluster has SMB accounts and keeps its own SID, so the entries for "
                                 "users in restored ACLs don't apply; set them again"));
  }
  co_return Result<void>();
}

Task<Result<void>> restore_shares(RestoreRun& run) {
  if (run.archive[Section::smb].empty()) co_return co_await report_wider_shares(run, {});
  CO_TRY(const smb::Shares saved, saved_shares(run));
  for (const smb::Share& share : saved.shares) {
    if (share.smb_only) run.unshared.insert(share.file_system_id);
  }
  for (const smb::Share& share : saved.shares) {
    Result<Outcome> outcome = co_await restore_share(run, saved, share);
    if (outcome && !outcome->skipped) run.unshared.erase(share.file_system_id);
    if (!co_await run.finish({"share", share.name}, std::move(outcome))) break;
  }
  // A single node notices its first share only through this call.
  if (!run.is_dry()) co_await run.services.smb->refresh();
  CO_TRY(run.may_continue());
  CO_TRY(co_await report_wider_shares(run, saved.shares));
  co_return co_await run.store_checkpoint();
}

}  // namespace cairn::restore
