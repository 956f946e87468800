// The backups on a remote, and the files in them. Any node reads them from the remote, with no help from the manager's
// records, so a new cluster sees those of a lost one.
#include <utility>
#include <vector>

#include "admin/backup_listing.h"
#include "admin/requests/query.h"
#include "admin/routes/backups/members.h"
#include "admin/routes/groups.h"
#include "backup/backup_manager.h"
#include "reactor/deadline.h"

namespace cairn::admin {
namespace {

JsonTask read_backup_list(Loop& loop, backup::Repository& repository, const Call& /*call*/, const Query& query) {
  BackupFilter filter{.name = query.text("name"), .cursor = query.text("cursor")};
  CO_TRY(filter.kind, parse_source_kind(query.text("kind")));
  CO_TRY(filter.newest, query.number("newest", 0));
  co_return co_await list_backup_page(loop, repository, std::move(filter));
}

JsonTask read_backup_info(Loop& /*loop*/, backup::Repository& repository, const Call& call, const Query& /*query*/) {
  CO_TRY(const backup::OpenBackup opened, co_await repository.open_backup(call.name));
  co_return backup_json(opened.info);
}

JsonTask read_backup_files(Loop& /*loop*/, backup::Repository& repository, const Call& call, const Query& query) {
  CO_TRY(const uint64_t limit, query.number("limit", kMaxListedFiles));
  CO_TRY(backup::OpenBackup opened, co_await repository.open_backup(call.name));
  co_return co_await list_file_page(opened, query.text("path"), query.text("after"), limit);
}

using Reader = JsonTask (*)(Loop& loop, backup::Repository& repository, const Call& call, const Query& query);

JsonTask read_repository(const Call& call, Result<Query> query, Reader reader) {
  if (!query) co_return query.error();
  const std::string name = query->text("remote");
  if (name.empty()) co_return Error(Errc::invalid_argument, "this path needs the query parameter remote=NAME");
  CO_TRY(const uint64_t as_of_unix_ns, query->number("as_of_unix_ns", 0));
  CO_TRY(require_backups(call.api.backups));
  Deadline deadline(call.api.clock, call.api.clock.now() + kRemoteCallTimeout, call.cancel);
  const auto repository = co_await call.api.backups->open_repository(
      name, {.as_of_unix_ns = static_cast<int64_t>(as_of_unix_ns), .cancel = deadline.token()});
  if (!repository) co_return error_of_remote(name, repository.error());
  auto response = co_await reader(call.api.clock, **repository, call, *query);
  if (!response) co_return error_of_remote(name, response.error());
  co_return response;
}

JsonTask list_backups(const Call& call) {
  return read_repository(call,
                         Query::parse(call.request, {"remote", "kind", "name", "newest", "as_of_unix_ns", "cursor"}),
                         &read_backup_list);
}

JsonTask get_backup(const Call& call) {
  return read_repository(call, Query::parse(call.request, {"remote", "as_of_unix_ns"}), &read_backup_info);
}

JsonTask list_backup_files(const Call& call) {
  return read_repository(call, Query::parse(call.request, {"remote", "path", "after", "limit", "as_of_unix_ns"}),
                         &read_backup_files);
}

}  // namespace

std::vector<Route> repository_routes() {
  return {
      {"GET", "/v1/backups", kViewers, &list_backups},
      {"GET", "/v1/backups/{}", kViewers, &get_backup},
      // File names are users' data.
      {"GET", "/v1/backups/{}/files", kOperators, &list_backup_files},
  };
}

}  // namespace cairn::admin
