#include "admin/routes/backups/protection_routes.h"

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/backup_listing.h"
#include "admin/routes/backups/members.h"
#include "admin/routes/groups.h"
#include "remote/registry.h"

namespace cairn::admin {
namespace {

constexpr Duration kOverdueReplicaLag = seconds(900);

std::string_view protection_state(const backup::Protection& source) {
  if (source.damaged) return "damaged";
  if (source.overdue) return "overdue";
  if (source.backup.empty()) return "none";
  if (source.group_incomplete) return "partial";
  return source.failing ? "failing" : "ok";
}

std::string_view protection_state(const object::ReplicationStatus& bucket, int64_t now_unix_ns) {
  if (!bucket.configured) return "none";
  if (bucket.oldest_pending_unix_ns != 0 &&
      std::abs(now_unix_ns - bucket.oldest_pending_unix_ns) > kOverdueReplicaLag.ns)
    return "overdue";
  return bucket.covers_all && !bucket.scanning && bucket.failed == 0 ? "ok" : "partial";
}

class ProtectionTally {
 public:
  ProtectionTally(bool summary_only, const std::set<std::string>& local_remotes)
      : summary_only_(summary_only), local_remotes_(local_remotes) {}

  void add(std::string_view kind, std::string_view state, const backup::Protection& copy) {
    const bool is_local = local_remotes_.contains(copy.remote);
    if (state == "ok" && is_local) state = "local";
    if (state == "overdue") ++overdue_;
    if (state == "damaged") ++damaged_;
    // Every job also saves the configuration, whose fresh copy would hide the age of the data's.
    if (kind != "configuration") count_data(is_local ? "local" : state, copy.snapshot_unix_ns);
    if (!summary_only_) rows_.push_back({copy.source.name + '\0' + std::string(kind), kind, state, copy});
  }

  json report(Page page) && {
    page.order(rows_, &Row::position);
    for (const auto& [position, kind, state, copy] : rows_) {
      if (!page.take(copy.source.name, position)) continue;
      page.add({{"kind", kind},
                {"name", copy.source.name},
                {"state", state},
                {"remote", nullable_text(copy.remote)},
                {"schedules", copy.schedules},
                {"backup", nullable_text(copy.backup)},
                {"copy_unix_ns", nullable_time(copy.snapshot_unix_ns)},
                {"verified_unix_ns", nullable_time(copy.verified_unix_ns)},
                {"last_error", nullable_text(copy.last_error)}});
    }
    json report = page.answer("sources");
    report["summary"] = {{"total", total_},
                         {"unprotected", unprotected_},
                         {"overdue", overdue_},
                         {"damaged", damaged_},
                         {"newest_copy_unix_ns", nullable_time(newest_unix_ns_)},
                         {"oldest_copy_unix_ns", nullable_time(oldest_unix_ns_)}};
    if (summary_only_) report.erase("sources");
    return report;
  }

 private:
  struct Row {
    std::string position;  // sources of different kinds may share a name
    std::string_view kind;
    std::string_view state;
    backup::Protection copy;
  };

  void count_data(std::string_view state, int64_t copy_unix_ns) {
    ++total_;
    // An overdue copy can be restored.
    if (copy_unix_ns == 0 || (state != "ok" && state != "overdue")) ++unprotected_;
    if (copy_unix_ns == 0 || state == "local") return;
    newest_unix_ns_ = std::max(newest_unix_ns_, copy_unix_ns);
    if (oldest_unix_ns_ == 0 || copy_unix_ns < oldest_unix_ns_) oldest_unix_ns_ = copy_unix_ns;
  }

  bool summary_only_;
  const std::set<std::string>& local_remotes_;
  std::vector<Row> rows_;
  uint64_t total_ = 0;
  uint64_t unprotected_ = 0;
  uint64_t overdue_ = 0;
  uint64_t damaged_ = 0;
  int64_t newest_unix_ns_ = 0;
  int64_t oldest_unix_ns_ = 0;
};

// The host says nothing, since a cluster has many names. The key alone doesn't either: a migration imports keys.
Task<Result<bool>> is_local_remote(const Call& call, const remote::Settings* remote, object::CallContext context) {
  const auto key = co_await call.api.objects.get_access_key(remote->access_key, context);
  if (!key && key.code() != Errc::not_found) co_return key.error();
  if (!key || key->secret_key != remote->secret_key) co_return false;
  CO_TRY(const remote::Location place, remote::parse_url(remote->url));
  object::ListQuery own_folders{.prefix = place.prefix + "cairn-", .max_keys = 1};
  const auto found = co_await call.api.objects.list(place.bucket, std::move(own_folders), context);
  // A bucket in a failed pool must not fail the whole report, which is needed most on that day.
  co_return found ? !found->objects.empty() : found.code() != Errc::not_found;
}

JsonTask get_protection(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request, {"summary"}, Page::OtherQuery::check));
  CO_TRY(const bool summary_only, page.flag("summary"));
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(const auto sources, co_await call.api.backups->protection(call.client_context()));
  std::vector<object::ReplicationStatus> buckets;
  if (object::Replication* const replication = call.api.objects.replication()) {
    CO_TRY(buckets, co_await replication->statuses(call.within(kRemoteCallTimeout)));
  }
  CO_TRY(const auto remotes, co_await remote::Registry(call.api.client).list(call.client_context()));
  std::set<std::string> local_remotes;
  for (const remote::Remote& remote : remotes) {
    CO_TRY(const bool local, co_await is_local_remote(call, &remote.settings, call.within()));
    if (local) local_remotes.insert(remote.settings.name);
  }
  co_return protection_report(sources, buckets, call.api.wall_clock.unix_ns(), summary_only, std::move(page),
                              local_remotes);
}

}  // namespace

json protection_report(std::span<const backup::Protection> sources, std::span<const object::ReplicationStatus> buckets,
                       int64_t now_unix_ns, bool summary_only, Page page, const std::set<std::string>& local_remotes) {
  ProtectionTally tally(summary_only, local_remotes);
  for (const backup::Protection& source : sources)
    tally.add(source_kind_name(source.source.kind), protection_state(source), source);
  for (const object::ReplicationStatus& bucket : buckets) {
    backup::Protection copy{
        .source = {.name = bucket.bucket}, .remote = bucket.remote, .last_error = bucket.last_error};
    if (bucket.configured)
      copy.snapshot_unix_ns = bucket.oldest_pending_unix_ns != 0 ? bucket.oldest_pending_unix_ns : now_unix_ns;
    tally.add("bucket", protection_state(bucket, now_unix_ns), copy);
  }
  return std::move(tally).report(std::move(page));
}

std::vector<Route> protection_routes() {
  return {{"GET", "/v1/protection", kViewers, &get_protection, Input::page, Trait::volumes}};
}

}  // namespace cairn::admin
