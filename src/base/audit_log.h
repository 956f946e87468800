// Audit entries: the lines of the log that say who has changed what. A node also stores them, whatever its log level.
#pragma once

#include <cstdint>
#include <source_location>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace cairn::log {

inline constexpr size_t kMaxAuditBytes = 3072;

struct AuditEntry {
  int64_t unix_ns = 0;  // identifies the entry on its node
  std::string text{};   // one line of at most kMaxAuditBytes

  auto fields(this auto& self) { return std::tie(self.unix_ns, self.text); }
};

// Logs at the level info, and queues an entry. Any thread may call it.
void audit(std::string_view text, std::source_location where = std::source_location::current());

bool has_audit_entries();
// Empties the queue. If it has overflowed, the last entry says how many are missing.
std::vector<AuditEntry> take_audit_entries();

}  // namespace cairn::log
