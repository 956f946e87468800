#include "admin/monitoring/redaction.h"

#include <algorithm>

namespace cairn::admin {

std::string redact_urls(std::string_view text) {
  std::string out;
  for (size_t mark = text.find("://"); mark != std::string_view::npos; mark = text.find("://")) {
    out.append(text.substr(0, mark + 3));
    text.remove_prefix(mark + 3);
    std::string_view url = text.substr(0, std::min(text.find_first_of(" \t\n\""), text.size()));
    text.remove_prefix(url.size());
    // A password may contain a slash or a question mark, so an "@" anywhere makes all of it suspect.
    const size_t host_end = url.contains('@') ? 0 : std::min(url.find_first_of("/?#"), url.size());
    out.append(url.substr(0, host_end));
    if (host_end < url.size()) out.append(host_end == 0 ? "(hidden)" : "/(hidden)");
  }
  return out.append(text);
}

}  // namespace cairn::admin
