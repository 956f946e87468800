#include "node/store/directory_repair.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "base/log.h"
#include "base/reason.h"
#include "base/units.h"
#include "kv/rocks_store.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

constexpr uint64_t kStoreBytesVerifiedAtStart = 64 * kMiB;

std::string check_request_path(const std::string& directory) { return directory + "/store/VERIFY"; }

bool differ_in_one_bit(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return false;
  int bits = 0;
  for (size_t i = 0; i < a.size(); ++i) bits += std::popcount(static_cast<uint8_t>(a[i] ^ b[i]));
  return bits == 1;
}

// The node itself makes some changes of one bit, such as from /dev/sdb to /dev/sdc.
bool is_plausible_change(const nlohmann::json& before, const nlohmann::json& after) {
  const nlohmann::json changes = nlohmann::json::diff(before, after);
  if (changes.size() != 1 || changes[0]["op"] != "replace") return false;
  const auto where = changes[0]["path"].get<std::string>();
  const nlohmann::json& value = changes[0]["value"];
  return where.starts_with("/seeds/") ||
         (where.ends_with("/path") && value.is_string() && exists(value.get<std::string>()));
}

Result<void> verify_directory_store(const std::string& directory) {
  TRY(const auto store, kv::RocksStore::open({.path = directory + "/store", .create = false, .read_only = true}));
  const bool all = store->disk_bytes() <= kStoreBytesVerifiedAtStart || exists(check_request_path(directory));
  for (const std::string& table : store->tables_with(all ? "" : "control/")) TRY(store->verify_table(table));
  return {};
}

}  // namespace

bool is_corrupt_file(std::string_view name, const Result<std::string>& content, std::string_view last_copy) {
  if (!content) return content.reason() == Reason::media_error;
  if (*content == last_copy) return false;
  const auto is_binary = [](unsigned char byte) { return byte < ' ' && byte != '\n' && byte != '\r' && byte != '\t'; };
  if (content->empty() || std::ranges::any_of(*content, is_binary)) return true;
  if (!name.ends_with(".json")) return differ_in_one_bit(*content, last_copy);
  const auto document = nlohmann::json::parse(*content, nullptr, false);
  return document.is_discarded() || (differ_in_one_bit(*content, last_copy) &&
                                     !is_plausible_change(nlohmann::json::parse(last_copy, nullptr, false), document));
}

Result<void> repair_directory_files(const std::string& directory, const NodeRecord& record) {
  const Result<std::string> identity = read_small_file(directory + "/node.json");
  const auto recorded = record.files.find("node.json");
  if (recorded == record.files.end()) return {};
  if (!identity.value_or("").contains(record.node.to_string()) &&
      !is_corrupt_file("node.json", identity, recorded->second)) {
    return {};
  }
  for (const std::string_view name : NodeRecord::kFileNames) {
    const std::string path = fmt::format("{}/{}", directory, name);
    const auto copy = record.files.find(name);
    if (copy == record.files.end() || !is_corrupt_file(name, read_small_file(path), copy->second)) continue;
    LOG(warn, "{} is corrupt: restoring it from the devices, and keeping it as {}.corrupt", path, name);
    // A link, because a start that found no file would make a new secret.
    const std::string kept = path + ".corrupt";
    remove_file(kept);
    if (::link(path.c_str(), kept.c_str()) != 0) LOG(warn, "{}", file_error(errno, "create", kept).message());
    TRY(write_file_durably(path, copy->second, 0600));
  }
  return {};
}

Result<void> set_aside_corrupt_store(const std::string& directory) {
  const std::string path = directory + "/store";
  if (!exists(path + "/CURRENT")) return {};
  const Result<void> verified = verify_directory_store(directory);
  if (verified) {
    remove_file(check_request_path(directory));
    return {};
  }
  if (verified.code() != Errc::corrupt && verified.reason() != Reason::media_error) return {};
  LOG(warn, "rebuilding {} from the devices, and keeping it as store.corrupt: {}", path, verified.error().message());
  remove_file(path + "/RESERVE");
  std::error_code error;
  std::filesystem::remove_all(path + ".corrupt", error);
  if (!error) std::filesystem::rename(path, path + ".corrupt", error);
  if (error) return file_error(error.value(), "rename", path);
  return sync_directory(directory);
}

Result<void> request_store_check(const std::string& directory) {
  return write_file_durably(check_request_path(directory), "", 0600);
}

}  // namespace cairn::node
