#include "gateway/swift/metadata.h"

#include <fmt/format.h>

#include "base/utf8.h"
#include "gateway/swift/limits.h"

namespace cairn::swift {
namespace {

constexpr std::string_view kMeta = "-meta-";

Outcome<void> check_totals(const HeaderMap& headers) {
  size_t count = 0;
  size_t bytes = 0;
  for (const auto& [name, value] : headers) {
    const size_t at = name.find(kMeta);
    if (at == std::string::npos || value.empty()) continue;
    ++count;
    bytes += name.size() - at - kMeta.size() + value.size();
  }
  if (count > kMaxMetaCount) return Failure{400, fmt::format("Too many metadata items; max {}", kMaxMetaCount)};
  if (bytes > kMaxMetaBytes) return Failure{400, fmt::format("Total metadata too large; max {}", kMaxMetaBytes)};
  return {};
}

}  // namespace

Outcome<HeaderMap> metadata_changes(const http::Headers& headers, std::string_view kind) {
  const std::string sets = fmt::format("x-{}{}", kind, kMeta);
  const std::string removes = fmt::format("x-remove-{}{}", kind, kMeta);
  HeaderMap changes;
  for (const auto& [name, value] : headers) {
    if (name.starts_with(removes)) changes[sets + std::string(name.substr(removes.size()))].clear();
    if (!name.starts_with(sets)) continue;
    if (name.size() == sets.size()) return Failure{400, "Metadata name cannot be empty"};
    if (name.size() - sets.size() > kMaxMetaName)
      return Failure{400, fmt::format("Metadata name too long: {}; max {}", name, kMaxMetaName)};
    if (value.size() > kMaxMetaValue)
      return Failure{400, fmt::format("Metadata value longer than {}: {}", kMaxMetaValue, name)};
    if (kind != "object" && !is_utf8(value)) return Failure{400, "Metadata must be valid UTF-8"};
    const auto [entry, is_first] = changes.emplace(name, value);
    if (!is_first && !entry->second.empty()) entry->second.append(",").append(value);
  }
  TRY(check_totals(changes));
  return changes;
}

void add_change(HeaderMap& changes, const http::Headers& headers, const std::string& name) {
  if (const auto value = headers.get(name)) changes[name] = *value;
  if (headers.has("x-remove-" + name.substr(2)) && headers.value(name).empty()) changes[name].clear();
}

Outcome<void> apply_changes(HeaderMap& stored, const HeaderMap& changes) {
  for (const auto& [name, value] : changes) stored[name] = value;
  std::erase_if(stored, [](const auto& entry) { return entry.second.empty(); });
  return check_totals(stored);
}

bool is_privileged(std::string_view name) {
  return name.ends_with("-meta-temp-url-key") || name.ends_with("-meta-temp-url-key-2") || name == "x-container-read" ||
         name == "x-container-write" || name == "x-container-sync-key" || name == "x-account-access-control";
}

void set_stored_headers(Call& call, const HeaderMap& stored, bool with_privileged) {
  for (const auto& [name, value] : stored) {
    if (with_privileged || !is_privileged(name)) call.response.set_header(title_case(name), value);
  }
}

std::string title_case(std::string_view name) {
  std::string out(name);
  for (size_t i = 0; i < out.size(); ++i) {
    if ((i == 0 || out[i - 1] == '-') && out[i] >= 'a' && out[i] <= 'z') out[i] = static_cast<char>(out[i] - 'a' + 'A');
  }
  return out;
}

std::string_view value_of(const HeaderMap& headers, const char* name) {
  const auto found = headers.find(name);
  return found == headers.end() ? std::string_view() : found->second;
}

}  // namespace cairn::swift
