// The archive has a JSON object in each file below iam-assets/, with a member for each user, group or policy.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <set>
#include <string_view>
#include <utility>

#include "base/typed_text.h"
#include "cli/migration/minio_export.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

constexpr std::string_view kIamFolder = "iam-assets/";
constexpr size_t kMaxIamDepth = 16;
constexpr std::string_view kBuiltInPolicies[] = {"consoleAdmin", "diagnostics", "readonly", "readwrite", "writeonly"};

// Copying and printing JSON are recursive, so a deep document would overflow the stack.
bool nests_too_deep(std::string_view text) {
  size_t depth = 0;
  bool in_string = false;
  for (size_t i = 0; i < text.size() && depth <= kMaxIamDepth; ++i) {
    if (text[i] == '"') in_string = !in_string;
    if (in_string && text[i] == '\\') ++i;
    if (in_string) continue;
    if (text[i] == '[' || text[i] == '{') ++depth;
    if ((text[i] == ']' || text[i] == '}') && depth > 0) --depth;
  }
  return depth > kMaxIamDepth;
}

// The members that an entry must have, and those that it may have, by their types.
struct IamFile {
  std::string_view name;
  std::vector<const char*> texts;
  std::vector<const char*> optional_texts{};
  // Without it, a user could lose a Deny.
  bool required = true;
};

Result<json> parse_iam_file(const ZipFiles& files, const IamFile& file) {
  const std::string path = fmt::format("{}{}", kIamFolder, file.name);
  const auto invalid = [&](std::string_view why) {
    return Error(Errc::invalid_argument, fmt::format("{} {}", path, why));
  };
  const auto found = files.find(path);
  if (found == files.end()) return file.required ? Result<json>(invalid("is missing")) : json::object();
  json entries = nests_too_deep(found->second) ? json() : json::parse(found->second, nullptr, false);
  if (!entries.is_object()) return invalid(fmt::format("is not a JSON object of at most {} levels", kMaxIamDepth));
  for (const auto& [name, entry] : entries.items()) {
    if (!entry.is_object()) return invalid(fmt::format("has no JSON object for '{}'", name));
    for (const char* const member : file.texts) {
      if (!entry[member].is_string()) return invalid(fmt::format("has no string '{}' for '{}'", member, name));
    }
    for (const char* const member : file.optional_texts) {
      if (entry[member].is_null()) entry[member] = "";
      if (!entry[member].is_string()) return invalid(fmt::format("has no string '{}' for '{}'", member, name));
    }
  }
  return entries;
}

// Any other status counts as disabled.
bool is_enabled_status(const json& entry) { return entry["status"] == "enabled" || entry["status"] == "on"; }

// The console stores "no policy" as a document with nothing in it.
bool has_own_policy(const json& account) {
  const json policy = account.value("sessionPolicy", json());
  if (!policy.is_object()) return !policy.is_null();
  const json claims = account.value("claims", json());
  if (claims.is_object() && claims.value("sa-policy", json()) == "inherited-policy") return false;
  return std::ranges::any_of(policy, [](const json& member) { return !member.is_null() && member != ""; });
}

class IamReader {
 public:
  Result<void> load(const ZipFiles& files) {
    const std::pair<json*, IamFile> parts[] = {
        {&policies_, {"policies.json", {}}},
        {&users_, {"users.json", {"secretKey", "status"}}},
        {&groups_, {"groups.json", {"status"}}},
        {&accounts_, {"svcaccts.json", {"parent", "secretKey", "status"}, {"name", "description", "expiration"}}},
        {&user_policies_, {"user_mappings.json", {"policy"}}},
        {&group_policies_, {"group_mappings.json", {"policy"}}},
        {&external_policies_, {"stsuser_mappings.json", {"policy"}, {}, false}}};
    std::set<std::string> known;
    for (const auto& [into, file] : parts) {
      TRY(*into, parse_iam_file(files, file));
      known.insert(fmt::format("{}{}", kIamFolder, file.name));
    }
    for (const auto& [path, content] : files) {
      if (!known.contains(path))
        rest_.push_back({.kind = "file", .name = path, .omissions = {"its format is not known"}});
    }
    for (const auto& [name, group] : groups_.items()) {
      for (const json& member : group["members"]) {
        if (!member.is_string())
          return Error(Errc::invalid_argument, fmt::format("a member of the group '{}' is not a string", name));
        groups_of_[member.get<std::string>()].push_back(name);
      }
    }
    return {};
  }

  ExportItems items(const std::string& root_user) && {
    ExportItems items;
    for (const auto& [name, group] : groups_.items()) items.push_back(group_item(name, group));
    for (const auto& [name, user] : users_.items()) items.push_back(user_item(name, user));
    for (const auto& [name, account] : accounts_.items()) items.push_back(key_item(name, account, root_user));
    add_unused();
    items.insert(items.end(), rest_.begin(), rest_.end());
    return items;
  }

 private:
  void add_policies(const json& mappings, const std::string& name, ExportItem& user) {
    if (!mappings.contains(name)) return;
    for (const auto part : std::views::split(mappings[name]["policy"].get_ref<const std::string&>(), ',')) {
      const std::string policy(trim_blanks(std::string_view(part)));
      if (policies_.contains(policy)) {
        user.request["policies"][policy] = policies_[policy].dump();
        used_policies_.insert(policy);
      } else if (!policy.empty()) {
        user.notes.push_back(fmt::format("its policy '{}' does not exist in MinIO", policy));
      }
    }
  }

  ExportItem group_item(const std::string& name, const json& group) {
    ExportItem item{.kind = "group", .name = name};
    if (!is_enabled_status(group)) {
      item.notes.emplace_back("it is disabled in MinIO, so it is left out");
      return item;
    }
    item.request = {{"name", name}, {"policies", json::object()}};
    add_policies(group_policies_, name, item);
    return item;
  }

  ExportItem user_item(const std::string& name, const json& user) {
    ExportItem item{.kind = "user", .name = name};
    item.request = {{"name", name}, {"secret_key", user["secretKey"]}, {"disabled", !is_enabled_status(user)}};
    add_policies(user_policies_, name, item);
    const std::vector<std::string>& groups = groups_of_[name];
    if (name == "admin") {
      // It gets another name, so ${aws:username} in a shared policy would change its meaning.
      for (const std::string& group : groups) add_policies(group_policies_, group, item);
    } else {
      item.groups = groups;
    }
    for (const std::string& group : groups) {
      if (is_enabled_status(groups_[group])) continue;
      item.request.erase("policies");
      item.groups.clear();
      item.notes.push_back(
          fmt::format("its group '{}' is disabled, which in MinIO takes away all its policies", group));
    }
    return item;
  }

  ExportItem key_item(const std::string& name, const json& account, const std::string& root_user) const {
    const std::string parent = account["parent"];
    const bool of_user = users_.contains(parent);
    ExportItem item{.kind = "key", .name = name, .user = of_user ? parent : ""};
    if (!of_user && (parent != root_user || parent.empty())) {
      item.omissions.push_back(fmt::format(
          "its user '{0}' is not in the export; if that is MinIO's root user, add --root-user {0}", parent));
      return item;
    }
    // A disabled account is still sent, which removes its earlier key.
    if (account["expiration"] == "" && is_enabled_status(account)) {
      item.omissions.emplace_back(
          "the export does not say whether it expires, as with releases of MinIO before 18 April 2024; upgrade MinIO "
          "and export again; a key that was migrated before stays as it is");
      return item;
    }
    item.request = {{"access_key", name},
                    {"secret_key", account["secretKey"]},
                    {"parent", parent},
                    {"parent_is_root", !of_user},
                    {"name", account[account["name"] == "" ? "description" : "name"]},
                    {"disabled", !is_enabled_status(account)}};
    if (has_own_policy(account)) item.request["policy"] = account["sessionPolicy"].dump();
    // MinIO writes "never" as the zero of Unix's time or of Go's.
    const std::string expires = account["expiration"];
    if (!expires.starts_with("1970-01-01T00:00:00") && !expires.starts_with("0001-")) item.request["expires"] = expires;
    return item;
  }

  void add_unused() {
    for (const auto& [name, policy] : policies_.items()) {
      if (used_policies_.contains(name) || std::ranges::count(kBuiltInPolicies, name) > 0) continue;
      rest_.push_back(
          {.kind = "policy", .name = name, .notes = {"no user of MinIO's own has it, so it is not stored"}});
    }
    const auto add_external = [&](const json& mappings, const json& own) {
      for (const auto& [name, mapping] : mappings.items()) {
        if (own.contains(name) || mapping["policy"] == "") continue;
        rest_.push_back(
            {.kind = "identity",
             .name = name,
             .omissions = {
                 "it has policies but is no user or group of MinIO's own; LDAP and OpenID are not migrated"}});
      }
    };
    add_external(user_policies_, users_);
    add_external(external_policies_, users_);
    add_external(group_policies_, groups_);
  }

  json policies_, users_, groups_, accounts_;
  json user_policies_, group_policies_, external_policies_;  // each has the names of policies, separated by commas
  std::map<std::string, std::vector<std::string>> groups_of_;
  std::set<std::string> used_policies_;
  ExportItems rest_;
};

}  // namespace

bool is_iam_export(const ZipFiles& files) {
  // A bucket may have the folder's name too.
  return files.contains(fmt::format("{}users.json", kIamFolder)) ||
         files.contains(fmt::format("{}policies.json", kIamFolder));
}

Result<ExportItems> read_iam_export(const ZipFiles& files, const std::string& root_user) {
  IamReader reader;
  TRY(reader.load(files));
  return std::move(reader).items(root_user);
}

}  // namespace cairn::cli
