#include "node/audit/audit_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <map>
#include <string_view>

#include "base/decimal.h"
#include "base/fd.h"
#include "base/units.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

constexpr size_t kAuditFileBytes = kMiB;  // the limit of read_small_file()
constexpr size_t kAuditBatchBytes = 64 * kKiB;

// Skips lines that a crash has left without their time or their end.
void keep_newest_matches(std::string_view lines, const admin::AuditSearch& search,
                         std::map<int64_t, std::string>& newest) {
  for (size_t end = lines.find('\n'); end != std::string_view::npos; end = lines.find('\n')) {
    const std::string_view line = lines.substr(0, end);
    lines.remove_prefix(end + 1);
    const size_t space = line.find(' ');
    const auto unix_ns = parse_decimal<int64_t>(line.substr(0, space));
    if (space == std::string_view::npos || !unix_ns || *unix_ns > search.until_unix_ns) continue;
    if (newest.size() == search.limit && (newest.empty() || *unix_ns < newest.begin()->first)) continue;
    const std::string_view text = line.substr(space + 1, log::kMaxAuditBytes);
    if (text.contains(search.contains)) newest.emplace(*unix_ns, text);
    if (newest.size() > search.limit) newest.erase(newest.begin());
  }
}

}  // namespace

std::string AuditFiles::path_of(size_t index) const { return fmt::format("{}/{}.log", directory_, index); }

Result<void> AuditFiles::make_room(size_t bytes) const {
  if (!exists(directory_)) {
    if (::mkdir(directory_.c_str(), 0700) != 0) return file_error(errno, "create", directory_);
    return sync_directory(parent_of(directory_));
  }
  struct stat info{};
  if (::stat(path_of(0).c_str(), &info) != 0 || static_cast<size_t>(info.st_size) + bytes <= kAuditFileBytes) return {};
  for (size_t index = file_count_ - 1; index > 0; --index) {
    const std::string from = path_of(index - 1);
    const std::string to = path_of(index);
    if (::rename(from.c_str(), to.c_str()) != 0 && errno != ENOENT) return file_error(errno, "rename", from);
  }
  return {};
}

Result<void> AuditFiles::append_lines(std::string lines) const {
  TRY(make_room(lines.size() + 1));
  const std::string path = path_of(0);
  const Fd file(::open(path.c_str(), O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600));
  if (!file) return file_error(errno, "open", path);
  const off_t size = ::lseek(file.get(), 0, SEEK_END);
  // A line that a crash has cut off must not swallow the next.
  if (char last = 0; size > 0 && ::pread(file.get(), &last, 1, size - 1) == 1 && last != '\n') lines.insert(0, "\n");
  const ssize_t written = ::write(file.get(), lines.data(), lines.size());
  const bool is_short = written >= 0 && static_cast<size_t>(written) < lines.size();
  if (written < 0 || is_short || ::fdatasync(file.get()) != 0) {
    const int failure = is_short ? ENOSPC : errno;
    // The next attempt writes all of these lines again.
    if (::ftruncate(file.get(), size) != 0) return file_error(errno, "truncate", path);
    return file_error(failure, "write", path);
  }
  return size == 0 ? sync_directory(directory_) : Result<void>();
}

Result<void> AuditFiles::append(std::vector<log::AuditEntry>& entries) const {
  while (!entries.empty()) {
    std::string lines;
    auto next = entries.begin();
    for (; next != entries.end() && lines.size() < kAuditBatchBytes; ++next)
      lines += fmt::format("{} {}\n", next->unix_ns, next->text);
    TRY(append_lines(std::move(lines)));
    entries.erase(entries.begin(), next);
  }
  return {};
}

Result<std::vector<log::AuditEntry>> AuditFiles::find(const admin::AuditSearch& search) const {
  std::map<int64_t, std::string> newest;
  // All files, since the clock may have been set back.
  for (size_t index = 0; index < file_count_; ++index) {
    const Result<std::string> lines = read_small_file(path_of(index));
    if (lines) {
      keep_newest_matches(*lines, search, newest);
    } else if (lines.code() != Errc::not_found) {
      return lines.error();
    }
  }
  std::vector<log::AuditEntry> entries;
  entries.reserve(newest.size());
  for (auto one = newest.rbegin(); one != newest.rend(); ++one) entries.push_back({one->first, std::move(one->second)});
  return entries;
}

}  // namespace cairn::node
