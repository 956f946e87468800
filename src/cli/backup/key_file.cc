#include "cli/backup/key_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/fd.h"
#include "base/hex.h"
#include "base/rng.h"
#include "cli/input.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxBackupKeyFileBytes = 1024;

// Returns 0 or the error number.
int store_backup_key(const Fd& file, const std::filesystem::path& path, const std::string& text) {
  const ssize_t written = ::write(file.get(), text.data(), text.size());
  if (written != std::ssize(text)) return written < 0 ? errno : ENOSPC;
  if (::fsync(file.get()) != 0) return errno;
  const Fd folder(::open((path.parent_path() / ".").c_str(), O_RDONLY | O_CLOEXEC));
  return !folder || ::fsync(folder.get()) == 0 || errno == EINVAL ? 0 : errno;
}

}  // namespace

std::expected<BackupKeyFile, Failure> read_or_create_key_file(const std::string& path) {
  if (path.empty() || path == "-") return wrong_usage("--key-file must name a file");
  if (::access(path.c_str(), F_OK) == 0) {
    TRY(const auto text, read_text(path, kMaxBackupKeyFileBytes));
    return BackupKeyFile{.key = text};
  }
  std::array<std::byte, 32> bytes{};
  SystemRng().fill(bytes);
  const std::string key = to_hex(bytes) + "\n";
  const Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  const int error = file ? store_backup_key(file, path, key) : errno;
  if (error == 0) return BackupKeyFile{.key = key, .is_new = true};
  if (file) ::unlink(path.c_str());
  return Failure{Exit::error, "io_error", fmt::format("can't write a new key to {}: {}", path, std::strerror(error))};
}

}  // namespace cairn::cli
