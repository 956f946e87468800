#include "base/audit_log.h"

#include <fmt/format.h>

#include <cstring>
#include <mutex>
#include <utility>

#include "base/log.h"
#include "base/printable.h"
#include "base/time.h"

namespace cairn::log {
namespace {

constexpr size_t kMaxQueuedAuditEntries = 10'000;
// The end of an entry has the outcome, so a long one loses its middle.
constexpr size_t kAuditTailBytes = 64;

struct AuditQueue {
  std::mutex mutex;  // guards the rest
  std::vector<AuditEntry> entries;
  uint64_t dropped = 0;
  int64_t last_unix_ns = 0;

  void add(std::string text) {
    const int64_t now = SystemWallClock().unix_ns();
    // A coarse clock repeats its values. One that has been set back is followed.
    const bool repeats = now <= last_unix_ns && last_unix_ns - now < seconds(1).ns;
    last_unix_ns = repeats ? last_unix_ns + 1 : now;
    entries.push_back({last_unix_ns, std::move(text)});
  }
};

AuditQueue& audit_queue() {
  // cairn-allow(global): part of the process-wide log, see log.h
  static AuditQueue queue;
  return queue;
}

}  // namespace

void audit(std::string_view text, std::source_location where) {
  if (enabled(Level::info)) {
    const char* slash = std::strrchr(where.file_name(), '/');
    write(Level::info, slash == nullptr ? where.file_name() : slash + 1, static_cast<int>(where.line()), text);
  }
  std::string line = printable(text);
  if (line.size() > kMaxAuditBytes)
    line = line.substr(0, kMaxAuditBytes - kAuditTailBytes - 3) + "..." + line.substr(line.size() - kAuditTailBytes);
  AuditQueue& queue = audit_queue();
  const std::scoped_lock lock(queue.mutex);
  if (queue.entries.size() < kMaxQueuedAuditEntries) {
    queue.add(std::move(line));
  } else {
    ++queue.dropped;
  }
}

bool has_audit_entries() {
  const std::scoped_lock lock(audit_queue().mutex);
  return !audit_queue().entries.empty();
}

std::vector<AuditEntry> take_audit_entries() {
  AuditQueue& queue = audit_queue();
  const std::scoped_lock lock(queue.mutex);
  if (const uint64_t dropped = std::exchange(queue.dropped, 0); dropped > 0)
    queue.add(fmt::format("audit: {} entries are missing, since they could not be stored in time", dropped));
  return std::exchange(queue.entries, {});
}

}  // namespace cairn::log
