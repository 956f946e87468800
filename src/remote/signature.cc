#include "remote/signature.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "base/hex.h"
#include "system/uri.h"

namespace cairn::remote {

std::string format_amz_timestamp(int64_t unix_s) {
  const std::chrono::sys_seconds time{std::chrono::seconds(unix_s)};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const int64_t second = (time - day).count();
  return fmt::format("{:04}{:02}{:02}T{:02}{:02}{:02}Z", static_cast<int>(date.year()),
                     static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), second / 3600,
                     second / 60 % 60, second % 60);
}

void append_canonical_query(std::string& out, const Query& query, bool presigned) {
  Query pairs;
  pairs.reserve(query.size());
  for (const auto& [name, value] : query) {
    if (presigned && name == "X-Amz-Signature") continue;
    pairs.emplace_back(system::uri_encode(name, false), system::uri_encode(value, false));
  }
  if (!std::ranges::is_sorted(pairs)) std::ranges::sort(pairs);
  for (const auto& [name, value] : pairs) out.append(name).append("=").append(value).append("&");
  if (!pairs.empty()) out.pop_back();
}

void append_canonical_value(std::string& out, std::string_view value) {
  const size_t start = out.size();
  bool blank = false;
  for (const char c : value) {
    if (c == ' ' || c == '\t') {
      blank = out.size() > start;
      continue;
    }
    if (blank) out.push_back(' ');
    blank = false;
    out.push_back(c);
  }
}

Sha256 derive_signing_key(std::string_view secret_key, std::string_view date, std::string_view region,
                          std::string_view service) {
  const std::string start = "AWS4" + std::string(secret_key);
  Sha256 key = hmac_sha256(std::as_bytes(std::span(start)), date);
  key = hmac_sha256(key, region);
  key = hmac_sha256(key, service);
  return hmac_sha256(key, "aws4_request");
}

std::string sign_canonical_request(const Sha256& key, std::string_view timestamp, std::string_view scope,
                                   std::string_view canonical_request) {
  return to_hex(hmac_sha256(
      key, fmt::format("{}\n{}\n{}\n{}", kSignatureAlgorithm, timestamp, scope, to_hex(sha256(canonical_request)))));
}

}  // namespace cairn::remote
