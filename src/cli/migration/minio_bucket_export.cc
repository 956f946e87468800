// The archive has a folder for each bucket, with a file for each setting.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/utf8.h"
#include "cli/migration/minio_export.h"

namespace cairn::cli {
namespace {

void add_bucket_file(ExportItem& bucket, const std::string& name, const std::string& content) {
  if (name == "bucket-targets.json") {
    // Never sent: it has the credentials of other servers.
    if (content.contains("<Targets>")) bucket.omissions.emplace_back("remote targets are not supported");
  } else if (name == "replication.xml") {
    bucket.omissions.emplace_back("its replication is not migrated; see 'cairn replication enable'");
  } else if (!is_utf8(content)) {
    bucket.omissions.push_back(fmt::format("{}: it is not text in UTF-8", name));
  } else if (content.size() > kMaxMigrationRequestBytes) {
    bucket.omissions.push_back(fmt::format("{}: it is longer than {} bytes", name, kMaxMigrationRequestBytes));
  } else {
    bucket.request["files"][name] = content;
  }
}

std::string cors_rule(std::string_view origin) {
  std::string rule = fmt::format("<CORSRule><AllowedOrigin>{}</AllowedOrigin><AllowedHeader>*</AllowedHeader>", origin);
  for (const char* const method : {"GET", "HEAD", "PUT", "POST", "DELETE"})
    rule += fmt::format("<AllowedMethod>{}</AllowedMethod>", method);
  // Browsers ignore the wildcard in a request with credentials.
  for (const char* const header :
       {"ETag", "Date", "Accept-Ranges", "Content-Range", "Content-Encoding", "Content-Disposition", "*"})
    rule += fmt::format("<ExposeHeader>{}</ExposeHeader>", header);
  return rule + "</CORSRule>";
}

std::string cors_document(const std::vector<std::string>& origins) {
  std::string rules;
  for (const std::string& origin : origins) {
    // MinIO allows credentials, which S3 does for every pattern except this one.
    if (origin == "*") rules += cors_rule("http*");
    rules += cors_rule(origin);
  }
  return fmt::format("<CORSConfiguration>{}</CORSConfiguration>", rules);
}

}  // namespace

Result<ExportItems> read_bucket_export(const ZipFiles& files, const std::vector<std::string>& cors_origins) {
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
  for (auto& [name, bucket] : buckets) {
    if (!cors_origins.empty()) add_bucket_file(bucket, "cors.xml", cors_document(cors_origins));
    items.push_back(std::move(bucket));
  }
  return items;
}

std::vector<std::string> notes_on_buckets(const ExportItems& items) {
  if (std::ranges::count(items, "bucket", &ExportItem::kind) == 0) return {};
  const auto none_has = [&](const char* file) {
    return std::ranges::none_of(items, [&](const ExportItem& item) {
      return item.request.contains("files") && item.request["files"].contains(file);
    });
  };
  std::vector<std::string> notes{
      "incomplete uploads expire after a day, as by default in MinIO; a lifecycle rule can set another time",
      "the export lacks MinIO's default KMS key; if clients ask for aws:kms without a key id, run 'cairn kms create "
      "default'"};
  if (none_has("cors.xml")) {
    notes.emplace_back(
        "the export lacks MinIO's CORS setting, so web pages of other origins get no access; to keep it, pass what 'mc "
        "admin config get ALIAS api' shows as cors_allow_origin, by default --cors-origin '*'");
  }
  if (none_has("policy.json")) {
    notes.emplace_back(
        "the export has no bucket policies, so no bucket is public; releases of MinIO up to 22 August 2024 leave them "
        "out, so upgrade such a server and export again");
  }
  notes.emplace_back(
      "a session policy that a client passes to AssumeRole is not translated, and follows AWS's rules: to protect "
      "versions, a Deny of s3:DeleteObject or s3:GetObject must also name s3:DeleteObjectVersion or "
      "s3:GetObjectVersion, and BUCKET/* does not include the bucket");
  notes.emplace_back("copying an object with its tags needs s3:GetObjectTagging and s3:PutObjectTagging");
  notes.emplace_back(
      "rclone copies no old versions, object tags, or keys that end with a slash; keep MinIO if you need them");
  notes.emplace_back(
      "the export does not show MINIO_KMS_AUTO_ENCRYPTION; if it is on, give each bucket a default "
      "encryption in MinIO and export again, or the copies are not encrypted");
  notes.emplace_back("a leading slash is part of a key: /KEY and KEY are different objects");
  return notes;
}

}  // namespace cairn::cli
