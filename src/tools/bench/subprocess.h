// Child processes that never outlive this program. It must have a single thread, since these functions fork.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/status.h"

namespace cairn::bench {

// The path of one of Cairn's programs: beside this one, else in PATH. Errors: not_found.
Result<std::string> find_program(const std::string& name);

// A running program, killed when the object is destroyed. It does not see CAIRN_* variables, which could point it at
// the user's real cluster.
class Subprocess {
 public:
  static Result<Subprocess> start(std::vector<std::string> command);
  Subprocess(Subprocess&& other) noexcept;
  Subprocess& operator=(Subprocess&&) = delete;
  ~Subprocess();

  bool running();
  void wait();
  // What it has written so far.
  std::string output() const;
  std::string errors() const;

 private:
  Subprocess() = default;

  pid_t pid_ = 0;  // 0: it has ended
  Fd output_;
  Fd errors_;
};

// Runs `work` in a process of its own and returns its exit code. However the work or this process ends (an error, a
// crash, Ctrl-C, SIGKILL), every process that the work started is gone before `clean_up` runs. If a signal ended
// the work, this process ends by the same signal.
//
//   this process ── forwards signals ──▶ supervisor ── kills ──▶ work ──▶ cairnd ──▶ etcd
//                                        (adopts and awaits orphans, then cleans up)
int run_supervised(const std::function<int()>& work, const std::function<void()>& clean_up);

}  // namespace cairn::bench
