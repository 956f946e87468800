// Report: the items of a restore, and the error that summarizes its failures.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "backup/configuration/cluster_restore.h"

namespace cairn::restore {

struct Outcome {
  std::string message{};
  bool skipped = false;
  bool routine = false;  // a long report may omit the message

  static Outcome skip(std::string reason) { return {std::move(reason), true}; }
  static Outcome revoked() {
    return skip("it was removed during this job; the same command with --configuration-only brings it back");
  }
  static Outcome exists() { return skip("it already exists, and is left as it is"); }
};

// Whether another attempt may succeed without an administrator's help.
bool is_transient(Errc code);

class Report {
 public:
  Report(std::vector<backup::JobItem>& items, bool dry_run) : items_(items), success_(dry_run ? "planned" : "done") {}

  // Sets the item's state and message.
  void add(backup::JobItem item, const Result<Outcome>& outcome);
  // Turns an item that was added without an error into a failure.
  void fail(backup::JobItem item, const Error& error);
  Result<void> status() const;

 private:
  struct Successes {
    size_t count = 0;
    size_t summary_index = 0;
  };

  std::vector<backup::JobItem>& items_;
  const char* success_;
  std::map<std::string, Successes> successes_;  // by kind
  size_t failures_ = 0;
  Errc code_ = Errc::ok;
  std::string first_failure_;
};

}  // namespace cairn::restore
