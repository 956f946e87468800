// The NFS exports of restored file systems.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "base/decimal.h"
#include "file/catalog.h"
#include "reactor/network.h"
#include "restore/records.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

// From then on, a missing export has been revoked, and no later restore may add it.
constexpr const char* kExportsRestoredLabel = "cairn/exports-restored";

// A client must not get the rights of a wider network while its own export is still missing.
std::vector<SavedExport> narrowest_first(std::vector<SavedExport> exports) {
  std::ranges::sort(exports, std::greater(), [](const SavedExport& rule) {
    return parse_decimal(rule.network.substr(rule.network.find('/') + 1)).value_or(0);
  });
  return exports;
}

Task<Result<Outcome>> add_exports(RestoreRun& run, const std::string& name, const SavedSource& saved, Id128 id) {
  if (saved.freshness == Freshness::unknown)
    co_return Outcome::skip("the file system was unavailable during the backup; export it with 'cairn fs allow'");
  const Outcome done{saved.freshness == Freshness::earlier ? "from an earlier backup, since it was unavailable" : ""};
  if (id.is_zero()) co_return done;  // only planned
  file::Catalog catalog(*run.services.files);
  CO_TRY(const file::FileSystem current, co_await catalog.find(name, run.services.call()));
  if (current.id != id) co_return Outcome::skip("another file system has this name now");
  const bool repeated = current.labels.contains(kExportsRestoredLabel);
  for (const SavedExport& rule : narrowest_first(saved.exports)) {
    if (std::ranges::count(current.config.exports, rule.network, &file::Export::network) > 0) continue;
    if (repeated)
      co_return Outcome::skip("an earlier restore has added them, so missing ones such as " + rule.network +
                              " count as revoked; see 'cairn fs allow'");
    if (run.is_dry()) continue;
    const file::op::SetExport change{.network = rule.network,
                                     .read_only = rule.read_only,
                                     .root_squash = rule.root_squash,
                                     .privileged_ports = rule.privileged_ports};
    CO_TRY(co_await catalog.set_export(name, change, run.services.call(), rule.server_groups));
  }
  const auto mark = [](ResourceLabels labels) -> Result<ResourceLabels> {
    labels[kExportsRestoredLabel] = "true";
    return labels;
  };
  if (!repeated && !run.is_dry()) CO_TRY(co_await catalog.set_labels(name, mark, run.services.call()));
  co_return done;
}

bool is_within_export(const file::Export& rule, const SavedExport& saved) {
  return (rule.read_only || !saved.read_only) && (rule.root_squash || !saved.root_squash) &&
         (rule.privileged_ports || !saved.privileged_ports) && (rule.server_groups || !saved.server_groups);
}

unsigned export_host_bits(std::string_view network) {
  const unsigned all = network.contains(':') ? 128 : 32;
  return all - parse_decimal<unsigned>(network.substr(network.find('/') + 1)).value_or(all);
}

// The narrowest rule that covers all of `network`, or null.
template <typename Rule>
const Rule* covering_export(const std::vector<Rule>& rules, std::string_view network) {
  const auto first = Address::parse(network.substr(0, network.find('/')), 0);
  const Rule* best = nullptr;
  for (const Rule& rule : rules) {
    if (rule.network == network) return &rule;
    const auto outer = Network::parse(rule.network);
    const unsigned bits = export_host_bits(rule.network);
    if (!first || !outer || !outer->contains(*first) || bits < export_host_bits(network)) continue;
    if (best == nullptr || bits < export_host_bits(best->network)) best = &rule;
  }
  return best;
}

// A promotion or a restore by hand adds the default exports.
Task<Result<void>> check_export_access(RestoreRun& run, const std::string& name, const SavedSource& saved, Id128 id) {
  if (id.is_zero()) co_return Result<void>();  // only planned
  file::Catalog catalog(*run.services.files);
  CO_TRY(const file::FileSystem current, co_await catalog.find(name, run.services.call()));
  std::set<std::string> networks;
  for (const file::Export& rule : current.config.exports) networks.insert(rule.network);
  // If a missing export will not be added, its clients get the rights of a wider network.
  if (id == saved.id || current.labels.contains(kExportsRestoredLabel)) {
    for (const SavedExport& rule : saved.exports) networks.insert(rule.network);
  }
  std::string wider;
  for (const std::string& network : networks) {
    const file::Export* rule = covering_export(current.config.exports, network);
    const SavedExport* old = covering_export(saved.exports, network);
    if (rule != nullptr && (old == nullptr || !is_within_export(*rule, *old)))
      wider += (wider.empty() ? "" : ", ") + network;
  }
  if (wider.empty()) co_return Result<void>();
  co_return Error(Errc::condition_failed, fmt::format("its exports to {} allow more than the saved ones; restrict them "
                                                      "with 'cairn fs allow' or 'cairn fs revoke', or cancel the job",
                                                      wider));
}

Task<Result<void>> check_smb_only(RestoreRun& run, const std::string& name, const SavedSource& saved, Id128 id) {
  if (!run.unshared.contains(saved.id)) co_return Result<void>();
  if (!id.is_zero()) {
    file::Catalog catalog(*run.services.files);
    CO_TRY(const file::FileSystem current, co_await catalog.find(name, run.services.call()));
    if (current.config.smb_only) co_return Result<void>();
  }
  co_return Error(Errc::condition_failed,
                  "its SMB-only share is not restored, so any export would let NFS clients write; none is added; to "
                  "accept that, cancel the job");
}

}  // namespace

Task<Result<void>> restore_exports(RestoreRun& run) {
  for (const auto& [name, record] : run.archive[Section::file_system]) {
    CO_TRY(const auto saved, decode_saved<SavedSource>(record));
    const auto local = run.local_ids.find({backup::SourceKind::file_system, saved.id});
    if (local == run.local_ids.end() && (!saved.exports.empty() || saved.freshness == Freshness::unknown))
      run.report.add({"exports", name},
                     Outcome::skip(fmt::format("its file system is not restored; {}", kByHandAdvice)));
    if (local == run.local_ids.end()) continue;
    if (const Result<void> checked = co_await check_export_access(run, name, saved, local->second); !checked)
      CO_TRY(co_await run.finish({"access", name}, checked.error()));
    if (const Result<void> checked = co_await check_smb_only(run, name, saved, local->second); !checked) {
      CO_TRY(co_await run.finish({"exports", name}, checked.error()));
      continue;
    }
    if (local->second == saved.id) continue;
    Result<Outcome> outcome = co_await add_exports(run, name, saved, local->second);
    CO_TRY(co_await run.finish({"exports", name}, std::move(outcome)));
  }
  co_return Result<void>();
}

}  // namespace cairn::restore
