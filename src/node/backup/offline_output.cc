#include "node/backup/offline_output.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "base/units.h"
#include "node/directory/files.h"
#include "system/terminal.h"

namespace cairn::node {

OfflineOutput::~OfflineOutput() {
  if (!partial_path_.empty()) remove_file(partial_path_);
}

Result<void> OfflineOutput::open(const std::string& path) {
  if (path.empty()) return Error(Errc::invalid_argument, "--output must name a file, or - for the standard output");
  if (path == "-") {
    path_ = "the standard output";
    if (!system::is_terminal(stdout)) return {};
    return Error(Errc::invalid_argument, "the standard output is a terminal; redirect it, or name a file");
  }
  path_ = path;
  if (struct stat found{}; ::lstat(path.c_str(), &found) == 0)
    return Error(Errc::already_exists, fmt::format("{} already exists; choose another file, or use --output -", path));
  std::string partial = path + ".partial-XXXXXX";
  file_ = Fd(::mkostemp(partial.data(), O_CLOEXEC));
  if (!file_) return file_error(errno, "create", path);
  partial_path_ = std::move(partial);
  return {};
}

Task<Result<void>> OfflineOutput::write(std::string bytes) {
  Result<void> written;
  co_await executor_.run([&] { written = write_all(file_ ? file_.get() : STDOUT_FILENO, bytes, path_); });
  size_ += bytes.size();
  co_return written;
}

Task<Result<void>> OfflineOutput::write_zeroes(uint64_t bytes) {
  const uint64_t end = size_ + bytes;
  // The standard output gets no holes, since it may be a disk with old data.
  if (file_ && ::lseek(file_.get(), static_cast<off_t>(end), SEEK_SET) < 0) co_return file_error(errno, "write", path_);
  if (file_) size_ = end;
  while (size_ < end) CO_TRY(co_await write(std::string(std::min(end - size_, kMiB), '\0')));
  co_return Result<void>();
}

Result<void> OfflineOutput::commit() {
  if (!file_) {
    // A pipe has nothing to flush.
    if (::fsync(STDOUT_FILENO) != 0 && errno != EINVAL && errno != EROFS) return file_error(errno, "write", path_);
    return {};
  }
  if (::ftruncate(file_.get(), static_cast<off_t>(size_)) != 0 || ::fsync(file_.get()) != 0)
    return file_error(errno, "write", path_);
  // NFS lacks the flag, but the kernel has looked for the name before it says so.
  if (::renameat2(AT_FDCWD, partial_path_.c_str(), AT_FDCWD, path_.c_str(), RENAME_NOREPLACE) != 0 &&
      (errno != EINVAL || std::rename(partial_path_.c_str(), path_.c_str()) != 0))
    return file_error(errno, "create", path_);
  partial_path_.clear();
  return sync_directory(parent_of(path_));
}

}  // namespace cairn::node
