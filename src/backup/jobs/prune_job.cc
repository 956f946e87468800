// Removes a backup or a foreign chain, or deletes the packs that no backup needs.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/jobs/job_run.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/source_chain.h"
#include "backup/repository/errors.h"
#include "backup/repository/layout.h"

namespace cairn::backup {
namespace {

Task<Result<void>> remove_own_backup(JobRun& run, Repository& repository, std::string id) {
  const CopyRecord* copy = run.state.find_copy(run.remote.id, id);
  bool vanished = false;  // its removal ends the warning
  if (!run.job.removing) {
    const auto opened = co_await repository.open_backup(id);
    if (opened.code() == Errc::not_found && copy != nullptr) {
      CO_TRY(const repo::ChainState known, co_await load_chain_state(run.state, *copy));
      vanished = copy->backup == id || known.is_live(copy->sequence_of(id));
    }
    if (!opened && !vanished && !is_damaged_object(opened.code())) co_return opened.error();
    run.job.removing = true;
    CO_TRY(co_await run.save());
  }
  if (copy == nullptr || (!vanished && !id.starts_with(copy->chain))) {
    co_return Error(Errc::condition_failed,
                    fmt::format("backup {} belongs to another cluster or to an abandoned chain; to delete all backups "
                                "of its chain, run cairn backup prune --remote {} --foreign-chain {}",
                                id, run.job.request.remote, repo::chain_of(id)));
  }
  SourceChain chain(run, repository, copy->source);
  co_return co_await chain.prune(id);
}

Task<Result<void>> remove_foreign_chain(JobRun& run, Repository& repository, std::string chain) {
  if (!run.job.removing) {
    CO_TRY(const auto chains, co_await repository.list_chains());
    if (!std::ranges::binary_search(chains, chain)) {
      co_return Error(Errc::not_found, fmt::format("remote {} has no chain {}", run.job.request.remote, chain));
    }
    run.job.removing = true;
    CO_TRY(co_await run.save());
  }
  // Of all remotes, since two may name one bucket.
  for (const auto& [key, copy] : run.state.copies) {
    if (copy.chain != chain && !copy.backup.starts_with(chain)) continue;
    co_return Error(
        Errc::condition_failed,
        fmt::format("chain {} holds this cluster's current backups of {}: {}", chain, source_title(copy.source),
                    copy.chain == chain ? "use cairn backup remove" : "back it up again first"));
  }
  if (run.state.restores_all() ||
      std::ranges::any_of(run.state.backups_in_use(), [&](const std::string& id) { return id.starts_with(chain); })) {
    co_return Error(Errc::condition_failed, fmt::format("a job may use chain {}; see cairn backup jobs", chain));
  }
  run.job.progress.phase = "deleting chain " + chain;
  co_return co_await repository.delete_chain(chain);
}

Task<Result<void>> prune_own_chains(JobRun& run, Repository& repository) {
  std::vector<Source> sources;
  for (const auto& [key, copy] : run.state.copies) {
    if (copy.remote_id == run.remote.id && (copy.prune_pending || !run.job.automatic)) sources.push_back(copy.source);
  }
  Result<void> first;
  for (const Source& source : sources) {
    SourceChain chain(run, repository, source);
    auto pruned = co_await chain.prune("");
    if (pruned) continue;
    if (run.token().cancelled() || pruned.code() == Errc::unavailable) co_return pruned;
    run.job.items.push_back({.kind = job_item_kind(source.kind),
                             .name = source.name,
                             .state = "failed",
                             .message = job_error_text(pruned.error())});
    if (first) first = std::move(pruned).error().with_context(source_title(source));
  }
  co_return first;
}

}  // namespace

Task<Result<void>> run_job(JobRun& run, PruneRequest request) {
  CO_TRY(const auto slot, co_await run.begin());
  CO_TRY(const auto repository, co_await run.connect(run.token()));
  run.job.items.clear();
  if (!request.backup.empty()) co_return co_await remove_own_backup(run, *repository, request.backup);
  if (!request.foreign_chain.empty()) co_return co_await remove_foreign_chain(run, *repository, request.foreign_chain);
  co_return co_await prune_own_chains(run, *repository);
}

}  // namespace cairn::backup
