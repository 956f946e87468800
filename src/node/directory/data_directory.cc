#include "node/directory/data_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "admin/secrets.h"
#include "base/hex.h"
#include "node/directory/files.h"
#include "srpc/key_file.h"

namespace cairn::node {
namespace {

using nlohmann::json;

Error damaged(const std::string& path, std::string_view what) {
  return Error(
      Errc::corrupt,
      fmt::format(
          "{} {}; restore it from a backup, or start with an empty --data directory (which creates a new, empty node)",
          path, what));
}

// Missing or wrongly typed members become "", so that the caller's check finds them.
std::string text_member(const json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

Result<json> read_json(const std::string& path) {
  TRY(const std::string text, read_small_file(path));
  json parsed = json::parse(text, nullptr, false);
  if (!parsed.is_object()) return damaged(path, "is not a JSON object");
  return parsed;
}

// A secret kept as one line. Made, with mode 0600, when it doesn't exist.
Result<std::string> load_or_create_line(const std::string& path, const std::string& fresh) {
  if (!exists(path)) {
    TRY(write_file_durably(path, fresh + "\n", 0600));
    return fresh;
  }
  TRY(std::string text, read_small_file(path));
  while (!text.empty() && (text.back() == '\n' || text.back() == '\r' || text.back() == ' ')) text.pop_back();
  if (text.size() < 16) return damaged(path, "contains no secret");
  return text;
}

// A folder that a script made beforehand usually has the umask's mode.
Result<void> close_to_others(const std::string& path) {
  struct stat info{};
  if (::stat(path.c_str(), &info) != 0) return file_error(errno, "access the data directory", path);
  if (!S_ISDIR(info.st_mode)) return Error(Errc::invalid_argument, fmt::format("--data {} is not a directory", path));
  if ((info.st_mode & 077) != 0 && ::chmod(path.c_str(), 0700) != 0) {
    return file_error(errno, "restrict the permissions (chmod 700) of", path);
  }
  return {};
}

Result<void> make_private_directory(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return file_error(errno, "create the data directory", path);
  return close_to_others(path);
}

Result<void> save_credentials(const std::string& directory, const Credentials& credentials) {
  const json document = {{"access_key", credentials.access_key}, {"secret_key", credentials.secret_key}};
  return write_file_durably(directory + "/credentials.json", document.dump(2) + "\n", 0600);
}

Result<Fd> lock_data_directory(const std::string& directory) {
  const std::string path = directory + "/lock";
  Fd file(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!file) return file_error(errno, "open", path);
  if (::flock(file.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return file_error(errno, "lock", path);
    std::string holder = read_small_file(path).value_or("");
    while (!holder.empty() && holder.back() == '\n') holder.pop_back();
    return Error(Errc::busy, fmt::format("data directory {} is in use by {}; stop it first, or choose another --data; "
                                         "if it does not exit because a disk hangs, reset or detach that disk",
                                         directory, holder.empty() ? "another process" : "pid " + holder));
  }
  const std::string pid = fmt::format("{}\n", ::getpid());
  if (::ftruncate(file.get(), 0) != 0 || ::pwrite(file.get(), pid.data(), pid.size(), 0) != ssize_t(pid.size())) {
    return file_error(errno, "write", path);
  }
  return file;
}

}  // namespace

bool DataDirectory::is_used(const std::string& path) {
  return exists(path + "/node.json") || exists(path + "/store") || exists(path + "/device0");
}

Result<void> DataDirectory::provide(const std::string& path, const std::string& cluster_keys,
                                    const std::string& admin_token, const Credentials& credentials) {
  TRY(make_private_directory(path));
  TRY(write_file_durably(path + "/cluster_key", cluster_keys, 0600));
  TRY(write_file_durably(admin_token_path(path), admin_token + "\n", 0600));
  return save_credentials(path, credentials);
}

Result<void> DataDirectory::restore(const std::string& path,
                                    const std::vector<std::pair<std::string, std::string>>& files) {
  TRY(make_private_directory(path));
  TRY(const Fd lock, lock_data_directory(path));
  for (const auto& [name, content] : files) TRY(write_file_durably(fmt::format("{}/{}", path, name), content, 0600));
  return {};
}

Result<Fd> DataDirectory::take_lock(const std::string& path) {
  // Without writing its pid, since a start that is refused changes nothing. The second try explains a failure.
  Fd file(::open((path + "/lock").c_str(), O_RDWR | O_CLOEXEC));
  if (file && ::flock(file.get(), LOCK_EX | LOCK_NB) == 0) return file;
  return lock_data_directory(path);
}

std::string admin_token_path(const std::string& data_directory) { return data_directory + "/admin_token"; }

Result<DataDirectory> DataDirectory::open(const std::string& path, Rng& rng, const WallClock& clock, Id128 cluster) {
  DataDirectory directory;
  directory.identity_.cluster_id = cluster;
  directory.path_ = path;
  while (directory.path_.size() > 1 && directory.path_.ends_with('/')) directory.path_.pop_back();
  TRY(make_private_directory(directory.path_));
  TRY(directory.lock_, lock_data_directory(directory.path_));
  TRY(directory.load_or_create_identity(rng, clock));
  TRY(directory.load_or_create_secrets(rng));
  return directory;
}

Result<void> DataDirectory::load_or_create_identity(Rng& rng, const WallClock& clock) {
  const std::string path = path_ + "/node.json";
  if (!exists(path)) {
    // A store or device without an identity is what is left of a node, never a fresh start.
    for (const auto& leftover : {default_device_path(), store_path()}) {
      if (exists(leftover)) return damaged(path, fmt::format("is missing although {} exists", leftover));
    }
    const Id128 cluster = identity_.cluster_id.is_zero() ? Id128::random(rng) : identity_.cluster_id;
    identity_ = {.cluster_id = cluster, .node_id = Id128::random(rng), .created_unix_ns = clock.unix_ns()};
    return save_identity();
  }
  TRY(const json document, read_json(path));
  const auto format = document.find("format");
  if (format == document.end() || !format->is_number_unsigned()) return damaged(path, "has no format number");
  if (format->get<uint64_t>() > kNodeFormat) {
    return Error(
        Errc::unsupported,
        fmt::format("{} was written by a newer release (format {}; this release supports up to {}); upgrade cairnd",
                    path, format->get<uint64_t>(), kNodeFormat));
  }
  const auto cluster = Id128::parse(text_member(document, "cluster_id"));
  const auto node = Id128::parse(text_member(document, "node_id"));
  if (!cluster || !node || cluster->is_zero() || node->is_zero()) return damaged(path, "has no valid identity");
  identity_ = {.cluster_id = *cluster, .node_id = *node};
  if (const auto created = document.find("created_unix_ns");
      created != document.end() && created->is_number_integer()) {
    identity_.created_unix_ns = created->get<int64_t>();
  }
  const auto devices = document.find("devices");
  if (devices == document.end() || !devices->is_array()) return damaged(path, "has no list of devices");
  for (const auto& entry : *devices) {
    const auto id = entry.is_object() ? Id128::parse(text_member(entry, "id")) : std::nullopt;
    if (!id) return damaged(path, "has a device without an id");
    devices_.push_back({*id, text_member(entry, "path")});
  }
  return {};
}

Result<void> DataDirectory::load_or_create_secrets(Rng& rng) {
  TRY(admin_token_, load_or_create_line(admin_token_path(path_), admin::random_token(rng)));
  const std::string keys_path = path_ + "/cluster_key";
  if (!exists(keys_path)) {
    std::array<std::byte, srpc::SharedKey::kBytes> fresh{};
    rng.fill(fresh);
    TRY(write_file_durably(keys_path, to_hex(fresh) + "\n", 0600));
  }
  auto keys = srpc::read_key_file(keys_path);
  if (!keys) return Error(Errc::corrupt, keys.error().message());
  cluster_keys_ = *std::move(keys);

  const std::string path = path_ + "/credentials.json";
  if (!exists(path)) {
    credentials_ = {admin::random_access_key(rng), admin::random_secret_key(rng)};
    return save_credentials(path_, credentials_);
  }
  TRY(const json document, read_json(path));
  credentials_ = {text_member(document, "access_key"), text_member(document, "secret_key")};
  if (credentials_.access_key.empty() || credentials_.secret_key.empty())
    return damaged(path, "contains no access key");
  return {};
}

Result<void> DataDirectory::save_identity() const {
  json devices = json::array();
  for (const auto& device : devices_) devices.push_back({{"id", device.id.to_string()}, {"path", device.path}});
  const json document = {{"format", kNodeFormat},
                         {"cluster_id", identity_.cluster_id.to_string()},
                         {"node_id", identity_.node_id.to_string()},
                         {"created_unix_ns", identity_.created_unix_ns},
                         {"metrics_labels", "summed"},  // for the previous release
                         {"devices", devices}};
  return write_file_durably(path_ + "/node.json", document.dump(2) + "\n", 0600);
}

Result<void> DataDirectory::remember_device(KnownDevice device) {
  std::vector<KnownDevice> before = devices_;
  const auto known = std::ranges::find(devices_, device.id, &KnownDevice::id);
  if (known == devices_.end()) {
    devices_.push_back(std::move(device));
  } else if (known->path == device.path) {
    return {};
  } else {
    known->path = std::move(device.path);
  }
  auto saved = save_identity();
  if (!saved) devices_ = std::move(before);
  return saved;
}

Result<void> DataDirectory::forget_device(Id128 device) {
  std::vector<KnownDevice> before = devices_;
  if (std::erase_if(devices_, [&](const KnownDevice& known) { return known.id == device; }) == 0) return {};
  auto saved = save_identity();
  if (!saved) devices_ = std::move(before);
  return saved;
}

Result<void> DataDirectory::replace_secrets(std::vector<srpc::SharedKey> cluster_keys, std::string admin_token) {
  std::string lines;
  for (const srpc::SharedKey& key : cluster_keys) lines += to_hex(key.bytes()) + "\n";
  TRY(write_file_durably(path_ + "/cluster_key", lines, 0600));
  cluster_keys_ = std::move(cluster_keys);
  TRY(write_file_durably(admin_token_path(path_), admin_token + "\n", 0600));
  admin_token_ = std::move(admin_token);
  return {};
}

std::string DataDirectory::absolute_path() const {
  std::error_code error;
  const auto absolute = std::filesystem::canonical(path_, error);
  return error ? path_ : absolute.string();
}

}  // namespace cairn::node
