// ChildProcess: a program that this process runs and that never outlives it, not even after SIGKILL.
//
// The kernel ties the child to the thread that started it, so that thread must live as long as the child is to.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"

namespace cairn::cluster {

// What a program prints on standard output and error. None: it has failed, or has taken longer than `limit`.
Result<std::optional<std::string>> output_of(std::vector<std::string> command, Duration limit);

class ChildProcess {
 public:
  ChildProcess() = default;
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;
  ~ChildProcess() { stop(); }

  // With an empty environment, in a process group of its own, and its output appended to `log_path`.
  Result<void> start(std::vector<std::string> command, const std::string& log_path);
  bool running();
  // For a program that ends by itself. False: it has failed, or was stopped for taking longer than `limit`.
  bool succeeds_within(Duration limit);
  // SIGTERM, and SIGKILL if that takes longer than `grace`.
  void stop(Duration grace = seconds(2));

 private:
  pid_t pid_ = 0;
};

}  // namespace cairn::cluster
