#include "node/web/access_log_file.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/fd.h"
#include "base/log.h"
#include "base/units.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

constexpr size_t kMaxUnwrittenLogBytes = 32 * kMiB;

}  // namespace

Result<void> append_to_access_log(const std::string& path, std::string_view lines) {
  const Fd file(::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640));
  if (!file) return file_error(errno, "open", path);
  return write_all(file.get(), lines, path);
}

AccessLogFile::AccessLogFile(std::string path, OffloadPool& thread, Reactor& reactor, Counter& dropped)
    : path_(std::move(path)), thread_(thread), reactor_(reactor), dropped_(dropped) {}

void AccessLogFile::append(std::string_view line) {
  if (lines_.size() < kMaxUnwrittenLogBytes) {
    lines_.append(line);
  } else {
    dropped_.add();
  }
}

Task<void> AccessLogFile::flush() {
  if (lines_.empty()) co_return;
  const std::string lines = std::exchange(lines_, {});
  const Result<void> written = co_await offload(thread_, reactor_, [&] { return append_to_access_log(path_, lines); });
  const bool was_failing = std::exchange(failing_, !written);
  if (written) co_return;
  dropped_.add(static_cast<uint64_t>(std::ranges::count(lines, '\n')));
  if (!was_failing) LOG(error, "s3.access_log: requests are not logged: {}", written.error().message());
}

}  // namespace cairn::node
