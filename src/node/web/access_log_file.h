// AccessLogFile: collects one reactor's lines of the access log and appends them to the file on a helper thread.
//
// The file is opened for each append, so it can be rotated by renaming it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/metrics.h"
#include "base/status.h"
#include "gateway/objects/access_log.h"
#include "reactor/offload.h"
#include "reactor/task.h"

namespace cairn::node {

// Creates the file if need be.
Result<void> append_to_access_log(const std::string& path, std::string_view lines);

class AccessLogFile final : public objects::AccessLog {
 public:
  // The references outlive the log.
  AccessLogFile(std::string path, OffloadPool& thread, Reactor& reactor, Counter& dropped);

  // Drops the line, and counts that, while the file is too far behind.
  void append(std::string_view line) override;
  // One at a time.
  Task<void> flush();

 private:
  std::string path_;
  OffloadPool& thread_;
  Reactor& reactor_;
  Counter& dropped_;
  std::string lines_;
  bool failing_ = false;
};

}  // namespace cairn::node
