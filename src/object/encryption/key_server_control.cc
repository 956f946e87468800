#include "object/key_server_control.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <span>
#include <utility>

#include "object/cipher.h"
#include "object/encryption/transit_client.h"

namespace cairn::object {
namespace {

constexpr size_t kVersionsPerProbeRequest = 100;

bool needs_key_server(const KeyVersion& version) { return version.is_wrapped() && !version.unreadable; }

}  // namespace

size_t KeyServerStatus::plain_keys() const {
  return static_cast<size_t>(std::ranges::count_if(
      keys, [](const MasterKey& key) { return !std::ranges::all_of(key.versions, &KeyVersion::is_wrapped); }));
}

size_t KeyServerStatus::unreadable_keys() const {
  const auto is_unreadable = [this](const KeyVersion& one) { return one.unreadable || (one.is_wrapped() && !server); };
  return static_cast<size_t>(std::ranges::count_if(
      keys, [&](const MasterKey& key) { return std::ranges::any_of(key.versions, is_unreadable); }));
}

bool KeyServerStatus::is_unfinished() const {
  return server && (server->removing || server->transits.size() > 1 || plain_keys() > 0);
}

Task<Result<KeyServerStatus>> KeyServerControl::status() {
  CO_TRY(KeyTable::Server server, co_await table_.read_server());
  CO_TRY(auto all, co_await table_.list_keys());
  co_return KeyServerStatus{std::move(server.record), std::move(all)};
}

Task<Result<KeyTable::Server>> KeyServerControl::require_server() {
  CO_TRY(KeyTable::Server server, co_await table_.read_server());
  if (!server.record) co_return Error(Errc::not_found, "there is no key server; see cairn kms server set --help");
  co_return server;
}

Task<Result<void>> KeyServerControl::set(TransitSettings settings, bool allow_unreadable) {
  CO_TRY(settings.check());
  CO_TRY(const KeyTable::Server before, co_await table_.read_server());
  KeyServer next{.transits = before.record.value_or(KeyServer()).transits};
  // An old credential for the same key stays until the new one has rewritten all keys.
  std::erase_if(next.transits, [&](const TransitSettings& old) {
    return old.has_same_key(settings) && old.secret == settings.secret;
  });
  next.transits.insert(next.transits.begin(), std::move(settings));
  co_return co_await change(before, std::move(next), allow_unreadable);
}

Task<Result<void>> KeyServerControl::rewrap(bool allow_unreadable) {
  CO_TRY(const KeyTable::Server before, co_await require_server());
  KeyServer next{.transits = before.record->transits};
  co_return co_await change(before, std::move(next), allow_unreadable);
}

Task<Result<void>> KeyServerControl::remove(bool allow_unreadable) {
  CO_TRY(const KeyTable::Server before, co_await require_server());
  KeyServer next{.transits = before.record->transits, .removing = true};
  co_return co_await change(before, std::move(next), allow_unreadable);
}

Task<Result<void>> KeyServerControl::test() {
  CO_TRY(const KeyTable::Server server, co_await require_server());
  co_return co_await verify(*server.record, false);
}

Task<Result<uint64_t>> KeyServerControl::revision() {
  CO_TRY(const KeyTable::Server server, co_await table_.read_server());
  co_return server.record ? server.record->revision : uint64_t{0};
}

Task<std::string> KeyServerControl::renew_token() {
  const Result<KeyTable::Server> server = co_await require_server();
  if (!server) co_return std::string();
  TransitClient transit(core_.loop, keys_.caller_, *server->record);
  co_return co_await transit.renew_token();
}

Task<Result<void>> KeyServerControl::probe(const KeyServerStatus& current) {
  if (!current.server) {
    for (const MasterKey& key : current.keys) {
      if (std::ranges::any_of(key.versions, needs_key_server))
        co_return Error(Errc::unavailable, key.describe() + " needs a key server, and none is set");
    }
    co_return Result<void>();
  }
  // A token outlives its secret id and keeps its role's former policies, but other reactors may have none.
  TransitClient transit(core_.loop, keys_.caller_, *current.server);
  Result<void> probed = co_await probe_with(&transit, current);
  if (!cancel_.cancelled()) co_await transit.log_out();
  co_return probed;
}

// No sample stands for the rest: a transit key that was created anew or restored reuses the numbers of its versions.
Task<Result<void>> KeyServerControl::probe_with(TransitClient* transit, const KeyServerStatus& current) {
  CO_TRY(co_await core_.yield(cancel_));
  CO_TRY(co_await transit->wrap(random_key(core_.loop.rng())));
  std::vector<KeyVersion> versions;
  std::vector<const MasterKey*> owners;
  for (const MasterKey& key : current.keys) {
    for (const KeyVersion& version : key.versions) {
      if (!needs_key_server(version)) continue;
      versions.push_back(version);
      owners.push_back(&key);
    }
  }
  for (size_t first = 0; first < versions.size(); first += kVersionsPerProbeRequest) {
    CO_TRY(co_await core_.yield(cancel_));
    const size_t count = std::min(kVersionsPerProbeRequest, versions.size() - first);
    if (co_await transit->unwraps_all(std::span<const KeyVersion>(versions).subspan(first, count))) continue;
    for (size_t i = first; i < first + count; ++i) {
      CO_TRY(co_await core_.yield(cancel_));
      Result<std::string> plain = co_await transit->unwrap(versions[i]);
      if (!plain) co_return std::move(plain).error().with_context(owners[i]->describe());
    }
  }
  co_return Result<void>();
}

Task<Result<void>> KeyServerControl::verify(const KeyServer& server, bool allow_unreadable) {
  // The shared client's token would hide a revoked secret id.
  TransitClient transit(core_.loop, keys_.caller_, server);
  Result<void> verified = co_await verify_with(&transit, server, allow_unreadable);
  if (!cancel_.cancelled()) co_await transit.log_out();
  co_return verified;
}

Task<Result<void>> KeyServerControl::verify_with(TransitClient* transit, const KeyServer& server,
                                                 bool allow_unreadable) {
  if (!server.removing) CO_TRY(co_await transit->wrap(random_key(core_.loop.rng())));
  if (transit->has_batch_token()) {
    co_return Error(Errc::invalid_argument,
                    "the AppRole issues batch tokens, which can't be revoked after the loss of a disk; give the role "
                    "token_type=service");
  }
  if (!server.removing && !server.transits.front().role_id.empty()) {
    TransitClient second(core_.loop, keys_.caller_, server);
    Result<KeyVersion> again = co_await second.wrap(random_key(core_.loop.rng()));
    if (!cancel_.cancelled()) co_await second.log_out();
    if (!again) {
      co_return std::move(again).error().with_context(
          "a second login has failed (the secret id needs unlimited uses: secret_id_num_uses=0)");
    }
  }
  if (allow_unreadable) co_return Result<void>();
  CO_TRY(const auto all, co_await table_.list_keys());
  for (const MasterKey& key : all) {
    for (const KeyVersion& version : key.versions) {
      CO_TRY(co_await core_.yield(cancel_));
      if (version.unreadable) continue;
      Result<std::string> plain = co_await transit->unwrap(version);
      if (plain) continue;
      co_return Error(Errc::unavailable,
                      fmt::format("{}: {}. Repair that, or see --allow-unreadable if the server is lost",
                                  key.describe(), plain.error().message()));
    }
  }
  co_return Result<void>();
}

Task<Result<void>> KeyServerControl::change(const KeyTable::Server& before, KeyServer next, bool allow_unreadable) {
  Result<void> verified = co_await verify(next, allow_unreadable);
  if (!verified) co_return std::move(verified).error().with_context("nothing was changed");
  CO_TRY(const KeyTable::Server during, co_await table_.write_server(before, std::move(next)));
  Result<void> finished = co_await finish_change(during, allow_unreadable);
  if (finished) co_return finished;
  co_return std::move(finished).error().with_context(
      "the change is unfinished, and keys may be stored unencrypted; none is lost, so run the command again");
}

Task<Result<void>> KeyServerControl::finish_change(const KeyTable::Server& during, bool allow_unreadable) {
  CO_TRY(const auto all, co_await table_.list_keys());
  for (const MasterKey& key : all) CO_TRY(co_await rewrite_key(during, key.name, allow_unreadable));
  // Cached records still need the old settings.
  co_await core_.settle();
  std::optional<KeyServer> after = during.record;
  after->transits.resize(1);
  if (after->removing) after.reset();
  CO_TRY(co_await table_.write_server(during, std::move(after)));
  co_await table_.await_copies();
  co_return Result<void>();
}

Task<Result<void>> KeyServerControl::rewrite_key(const KeyTable::Server& server, std::string name,
                                                 bool allow_unreadable) {
  CO_TRY(const KeyTable::Key before, co_await table_.read_key(std::move(name)));
  if (!before.record) co_return Result<void>();
  MasterKey key = *before.record;
  // Old journals and disks may still have a version that was stored unwrapped.
  const bool was_exposed = !key.versions.back().is_wrapped() && !server.record->removing;
  const std::shared_ptr<TransitClient> transit = keys_.client_for(*server.record);
  for (KeyVersion& version : key.versions) {
    Result<std::string> plain = co_await transit->unwrap(version);
    if (plain) {
      CO_TRY(version, co_await keys_.make_version(server.record, *std::move(plain)));
    } else if (allow_unreadable || version.unreadable) {
      version.unreadable = true;
    } else {
      co_return std::move(plain).error().with_context(key.describe());
    }
  }
  if (was_exposed || key.versions.back().unreadable) {
    CO_TRY(key.versions.emplace_back(), co_await keys_.make_version(server.record, random_key(core_.loop.rng())));
  }
  co_return co_await table_.write_key(server, before, std::move(key));
}

}  // namespace cairn::object
