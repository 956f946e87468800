// The archive has a folder for each bucket, with a file for each setting.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "cli/input.h"
#include "cli/migration/minio_export.h"

namespace cairn::cli {
namespace {

void add_bucket_file(ExportItem& bucket, const std::string& name, const std::string& content) {
  if (name == "bucket-targets.json") {
    // Never sent: it has the credentials of other servers.
    if (content.contains("<Targets>")) bucket.omissions.emplace_back("remote targets are not supported");
  } else if (name == "replication.xml") {
    bucket.omissions.emplace_back("replication to other servers is not supported");
  } else if (!is_utf8_text(content)) {
    bucket.omissions.push_back(fmt::format("{}: it is not text in UTF-8", name));
  } else if (content.size() > kMaxMigrationRequestBytes) {
    bucket.omissions.push_back(fmt::format("{}: it is longer than {} bytes", name, kMaxMigrationRequestBytes));
  } else {
    bucket.request["files"][name] = content;
  }
}

}  // namespace

Result<ExportItems> read_bucket_export(const ZipFiles& files) {
  std::map<std::string, ExportItem> buckets;
  for (const auto& [path, content] : files) {
    const size_t slash = path.find('/');
    if (slash == 0 || std::ranges::count(path, '/') != 1 || !(path.ends_with(".xml") || path.ends_with(".json"))) {
      return Error(Errc::invalid_argument,
                   fmt::format("it has the file {}, so it is not from 'mc admin cluster iam export' or 'mc admin "
                               "cluster bucket export'",
                               path));
    }
    const std::string name = path.substr(0, slash);
    ExportItem& bucket = buckets[name];
    if (bucket.kind.empty()) bucket = {.kind = "bucket", .name = name, .request = {{"name", name}}};
    add_bucket_file(bucket, path.substr(slash + 1), content);
  }
  ExportItems items;
  items.reserve(buckets.size());
  for (auto& [name, bucket] : buckets) items.push_back(std::move(bucket));
  return items;
}

}  // namespace cairn::cli
