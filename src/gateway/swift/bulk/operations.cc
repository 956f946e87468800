#include "gateway/swift/bulk/operations.h"

#include <fmt/format.h>

#include <algorithm>
#include <forward_list>
#include <ranges>
#include <set>

#include "base/utf8.h"
#include "gateway/s3/query_headers.h"
#include "gateway/swift/bulk/gunzip.h"
#include "gateway/swift/bulk/report.h"
#include "gateway/swift/bulk/tar_reader.h"
#include "gateway/swift/containers.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/objects/attributes.h"
#include "gateway/swift/objects/writes.h"
#include "reactor/parallel.h"

namespace cairn::swift {
namespace {

constexpr size_t kMaxBulkDeleteBytes = size_t{8} << 20;
constexpr size_t kParallelBulkDeletes = 32;

std::pair<std::string, std::string> split_container(std::string_view path) {
  while (path.starts_with('/')) path.remove_prefix(1);
  const size_t slash = std::min(path.find('/'), path.size());
  return {std::string(path.substr(0, slash)), std::string(path.substr(std::min(slash + 1, path.size())))};
}

// The request's headers, and a file's own type and metadata from its extended attributes.
Outcome<object::Attributes> attributes_of_entry(const Call& call, const TarReader::Entry& entry) {
  std::forward_list<std::string> names;
  http::Headers headers;
  for (const auto& [name, value] : call.headers()) {
    if (name.starts_with("x-object-meta-") || name.starts_with("x-delete-")) headers.add(name, value);
  }
  for (const auto& [record, value] : entry.pax) {
    const size_t at = record.find(".xattr.user.");
    const std::string name = at == std::string::npos ? "" : http::to_lower(record.substr(at + 12));
    if (name != "mime_type" && !name.starts_with("meta.")) continue;
    headers.add(names.emplace_front(name == "mime_type" ? "content-type" : "x-object-meta-" + name.substr(5)), value);
    if (!s3::can_be_header(names.front(), value)) return Failure{400};
  }
  object::Attributes attributes;
  TRY(read_attributes(call, headers, attributes));
  return attributes;
}

class Extraction {
 public:
  Extraction(Call& call, TarReader& tar) : call_(call), tar_(tar) {}

  Answer run(BulkReport& report) {
    const std::string base = call_.container.empty() ? "" : call_.container + "/" + call_.object;
    for (bool any = false; !report.has_too_many_errors();) {
      const auto entry = co_await tar_.next_entry();
      if (!entry) co_return Failure{400, "Invalid Tar File: " + entry.error().message()};
      if (!*entry) co_return any ? Outcome<void>() : Failure{400, "Invalid Tar File: No Valid Files"};
      if ((*entry)->type == TarReader::Entry::Type::directory) continue;
      std::string_view name = (*entry)->name;
      while (name.starts_with("./") || name.starts_with('/')) name.remove_prefix(name.find('/') + 1);
      const std::string path = fmt::format("{}{}{}", base, base.empty() || base.ends_with('/') ? "" : "/", name);
      any = true;
      report.count(path, co_await store(path, **entry));
    }
    co_return Failure{400, "Max extract errors exceeded"};
  }

 private:
  Answer store(std::string path, const TarReader::Entry& entry) {
    auto [container, key] = split_container(path);
    // Links and devices, and files that belong in no container.
    if (entry.type != TarReader::Entry::Type::file || key.empty() || !is_utf8(container) || container.contains('\0'))
      co_return Failure{400};
    CO_TRY(object::Attributes attributes, attributes_of_entry(call_, entry));
    auto bucket = co_await find_container(call_, call_.account, container, access::Action::put_object);
    if (!bucket && bucket.error().status == 404 && ++created_ <= kMaxBulkContainers) {
      CO_TRY(co_await create_container(call_, container));
      bucket = co_await find_container(call_, call_.account, container, access::Action::put_object);
    }
    if (!bucket) co_return bucket.error();
    CO_TRY(co_await write_stream(call_, {*bucket, std::move(key), {.attributes = std::move(attributes)}}, tar_,
                                 entry.size, kMaxFileBytes));
    co_return Outcome<void>();
  }

  Call& call_;
  TarReader& tar_;
  size_t created_ = 0;
};

// Fails only when the request is to stop.
Answer delete_path(Call& call, BulkReport& report, const std::string& path) {
  auto [container, key] = split_container(path);
  report.count(path, co_await remove_by_path(call, std::move(container), std::move(key)));
  co_return report.has_too_many_errors() ? Failure{400, "Max delete failures exceeded"} : Outcome<void>();
}

}  // namespace

Answer bulk_delete(Call& call) {
  if (call.requester.principal().is_anonymous()) co_return call.denied();
  CO_TRY(BulkReport report, BulkReport::of_deletes(call));
  const auto body = co_await call.request.read_all(kMaxBulkDeleteBytes);
  if (!body) co_return Failure{body.code() == Errc::too_large ? 413 : 400, body.error().message()};
  std::vector<std::string> paths;
  for (const auto line : std::views::split(std::string_view(*body), '\n')) {
    std::string_view path = http::trim(std::string_view(line));
    if (path.ends_with('\r')) path.remove_suffix(1);
    if (!path.empty()) paths.push_back(decoded_header(path));
    if (paths.size() > kMaxBulkDeletes) break;
  }
  if (paths.empty()) report.fail({400, "Invalid bulk delete."});
  if (paths.size() > kMaxBulkDeletes) {
    report.fail({413, fmt::format("Maximum Bulk Deletes: {} per request", kMaxBulkDeletes)});
    paths.clear();
  }
  // A repeated path may delete the next archived version, and a container must be empty, so these follow one by one.
  std::set<std::pair<std::string, std::string>> seen;
  std::vector<std::string> objects;
  std::vector<std::string> later;
  std::vector<std::string> containers;
  for (const std::string& path : paths) {
    const auto place = split_container(path);
    (place.second.empty() ? containers : seen.insert(place).second ? objects : later).push_back(path);
  }
  later.insert(later.end(), containers.begin(), containers.end());
  const auto one = [&](size_t i) { return delete_path(call, report, objects[i]); };
  Outcome<void> deleted = co_await in_parallel(call.environment.loop, objects.size(), one, kParallelBulkDeletes);
  for (size_t i = 0; deleted && i < later.size(); ++i) deleted = co_await delete_path(call, report, later[i]);
  if (!deleted) report.fail(deleted.error());
  co_return co_await report.send(call);
}

Answer extract_archive(Call& call) {
  if (call.requester.principal().is_anonymous()) co_return call.denied();
  std::string format = http::to_lower(call.parameter("extract-archive"));
  if (format.starts_with('.')) format.erase(0, 1);
  if (format != "tar" && format != "tar.gz") co_return Failure{400, "Unsupported archive format: use tar or tar.gz"};
  CO_TRY(BulkReport report, BulkReport::of_uploads(call));
  std::optional<Gunzip> gunzip;
  if (format == "tar.gz") gunzip.emplace(call.request.body(), call.request.pool());
  http::ByteSource& archive = gunzip ? *gunzip : call.request.body();
  TarReader tar(archive);
  Extraction extraction(call, tar);
  Outcome<void> extracted = co_await extraction.run(report);
  // The padding behind the last entry, and behind that gzip's checksum.
  constexpr size_t kMaxTarPadding = size_t{1} << 20;
  if (extracted) {
    const auto rest = co_await http::read_text(archive, kMaxTarPadding);
    if (!rest) extracted = Failure{400, "Invalid Tar File: " + rest.error().message()};
    if (rest && rest->find_first_not_of('\0') != std::string::npos)
      extracted = Failure{400, "Invalid Tar File: data behind its end"};
  }
  if (!extracted) report.fail(extracted.error());
  co_return co_await report.send(call);
}

}  // namespace cairn::swift
