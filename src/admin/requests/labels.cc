#include "admin/requests/labels.h"
#include "admin/requests/input.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>

namespace cairn::admin {
namespace {

constexpr size_t kMaxLabels = 32;
constexpr size_t kMaxLabelNameBytes = 128;
constexpr size_t kMaxLabelValueBytes = 256;
// The volume manager keeps all labels in memory.
constexpr size_t kMaxAllLabelsBytes = 4096;
// A restore adds these even to a resource that is at the limits, so they do not count.
constexpr std::array<std::string_view, 4> kLabelsOfRestores{"cairn/restored-by", "cairn/restored-from",
                                                            "cairn/restored-after-loss", "cairn/exports-restored"};

Result<void> check_label_name(std::string_view name) {
  if (!name.empty() && name.size() <= kMaxLabelNameBytes && is_alphanumeric_or(name, "-._/")) return {};
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a valid label name: use 1 to {} letters, digits, '-', '.', '_' and '/'",
                           name.substr(0, 2 * kMaxLabelNameBytes), kMaxLabelNameBytes));
}

}  // namespace

Result<ResourceLabels> revise_labels(ResourceLabels labels, const nlohmann::json& body) {
  const auto changes = body.find("labels");
  if (changes == body.end() || changes->is_null()) return labels;
  if (!changes->is_object())
    return Error(Errc::invalid_argument, "'labels' must be an object whose values are strings");
  for (const auto& [name, value] : changes->items()) {
    TRY(check_label_name(name));
    if (value.is_null()) {
      labels.erase(name);
    } else if (value.is_string() && value.get_ref<const std::string&>().size() <= kMaxLabelValueBytes) {
      labels[name] = value.get<std::string>();
    } else {
      return Error(Errc::invalid_argument,
                   fmt::format("label '{}' must be a string of at most {} bytes, or null to remove it", name,
                               kMaxLabelValueBytes));
    }
  }
  size_t bytes = 0;
  size_t count = 0;
  for (const auto& [name, value] : labels) {
    if (std::ranges::count(kLabelsOfRestores, std::string_view(name)) > 0) continue;
    ++count;
    bytes += name.size() + value.size();
  }
  if (count <= kMaxLabels && bytes <= kMaxAllLabelsBytes) return labels;
  return Error(Errc::invalid_argument, fmt::format("a resource can have at most {} labels, with {} bytes in all",
                                                   kMaxLabels, kMaxAllLabelsBytes));
}

void add_labels(nlohmann::json& resource, const ResourceLabels& labels) {
  if (!labels.empty()) resource["labels"] = labels;
}

bool includes_labels(const ResourceLabels& all, const ResourceLabels& some) { return std::ranges::includes(all, some); }

}  // namespace cairn::admin
