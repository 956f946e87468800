#include "cli/volumes/export_file.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <system_error>

#include "base/crc32c.h"
#include "base/fd.h"

namespace cairn::cli {
namespace {

Failure not_written(const std::filesystem::path& file, int error) {
  return Failure{Exit::error, "io_error",
                 fmt::format("can't write {}: {}; the new image is first written into its folder", file.string(),
                             std::generic_category().message(error))};
}

bool is_held_by_another_program(const std::string& path) {
  std::error_code unknown;
  if (std::filesystem::is_block_file(path, unknown))
    return !Fd(::open(path.c_str(), O_RDONLY | O_EXCL | O_CLOEXEC)) && errno == EBUSY;
  if (!std::filesystem::is_regular_file(path, unknown)) return false;
  const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file) return false;
  // QEMU locks ranges of an image, and a node the whole file.
  struct flock range{};
  range.l_type = F_WRLCK;
  if (::fcntl(file.get(), F_OFD_GETLK, &range) == 0 && range.l_type != F_UNLCK) return true;
  return ::flock(file.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

// qemu-img convert doesn't flush, and ignores the errors of close().
std::expected<void, Failure> make_durable(const std::filesystem::path& path) {
  for (const std::filesystem::path& item : {path, path.parent_path() / "."}) {
    const Fd opened(::open(item.c_str(), O_RDONLY | O_CLOEXEC));
    // A folder may be write-only, and a special file may have nothing to flush.
    if (!opened || ::fsync(opened.get()) == 0 || errno == EINVAL) continue;
    return Failure{Exit::error, "io_error",
                   fmt::format("can't store {}: {}", path.string(), std::generic_category().message(errno))};
  }
  return {};
}

// It differs between files, because a folder's lock doesn't reach the other clients of a network file system.
std::string staging_prefix(const std::filesystem::path& file) {
  const std::string name = file.filename();
  return fmt::format("cairn-export-{:08x}-", crc32c(std::as_bytes(std::span(name))));
}

Fd try_lock_folder(const std::filesystem::path& path) {
  Fd folder(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (folder && ::flock(folder.get(), LOCK_EX | LOCK_NB) != 0) folder.reset();
  return folder;
}

void remove_abandoned_staging(const std::filesystem::path& file) {
  const std::string prefix = staging_prefix(file);
  std::error_code error;
  for (std::filesystem::directory_iterator entry(file.parent_path(), error), end; !error && entry != end;
       entry.increment(error)) {
    if (!entry->path().filename().string().starts_with(prefix)) continue;
    if (const Fd folder = try_lock_folder(entry->path())) {
      ::unlinkat(folder.get(), file.filename().c_str(), 0);
      ::rmdir(entry->path().c_str());
    }
  }
}

// Returns 0 or the error number.
int rename_image(const std::filesystem::path& from, const std::filesystem::path& to, bool replaces) {
  if (!replaces) {
    if (::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) == 0) return 0;
    // NFS lacks the flag, but the kernel has looked for the name before it says so.
    if (errno != EINVAL) return errno;
  }
  return std::rename(from.c_str(), to.c_str()) == 0 ? 0 : errno;
}

}  // namespace

std::expected<void, Failure> check_not_in_use(const std::string& path) {
  if (!is_held_by_another_program(path)) return {};
  return Failure{
      Exit::error, "busy",
      fmt::format("{} is in use by another program, such as a node or a virtual machine; choose another file", path)};
}

ExportFile::~ExportFile() {
  std::error_code ignored;
  if (!staging_.empty()) std::filesystem::remove_all(staging_, ignored);
}

std::expected<std::string, Failure> ExportFile::begin(const std::string& destination, bool exists) {
  destination_ = destination;
  replaces_ = exists;
  std::error_code error;
  if (exists && !std::filesystem::is_regular_file(destination, error)) return destination;
  destination_ =
      exists ? std::filesystem::canonical(destination, error) : std::filesystem::absolute(destination, error);
  if (error) return not_written(destination, error.value());
  if (exists && ::access(destination_.c_str(), W_OK) != 0) return not_written(destination_, errno);
  remove_abandoned_staging(destination_);
  std::string folder = destination_.parent_path() / (staging_prefix(destination_) + "XXXXXX");
  if (::mkdtemp(folder.data()) == nullptr) return not_written(destination_, errno);
  staging_ = folder;
  staging_lock_ = try_lock_folder(staging_);
  return (staging_ / destination_.filename()).string();
}

std::expected<void, Failure> ExportFile::commit() {
  if (staging_.empty()) return make_durable(destination_);
  const std::filesystem::path staged = staging_ / destination_.filename();
  const Fd file(::open(staged.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file) return not_written(destination_, errno);
  // Only root may give a file away, and not every file system has modes.
  if (struct stat old{}; replaces_ && ::stat(destination_.c_str(), &old) == 0) {
    (void)::fchown(file.get(), old.st_uid, old.st_gid);
    (void)::fchmod(file.get(), old.st_mode & ACCESSPERMS);
  } else {
    (void)::fchmod(file.get(), 0600);  // Other users can't read the volume either.
  }
  if (::fsync(file.get()) != 0) return not_written(destination_, errno);
  // This follows the flush, which may take minutes.
  TRY(check_not_in_use(destination_));
  if (const int error = rename_image(staged, destination_, replaces_); error != 0)
    return not_written(destination_, error);
  return make_durable(destination_);
}

}  // namespace cairn::cli
