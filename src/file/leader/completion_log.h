// CompletionLog: the requests that were recently completed or refused, so that a retransmission has no effect. Each
// batch stores those that it completes in one record, and a new leader reads all of them.
#pragma once

#include <cstdint>
#include <deque>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/time.h"
#include "file/leader/records.h"
#include "kv/ordered_store.h"

namespace cairn::file {

class CompletionLog {
 public:
  // Longer than any gateway sends a request again.
  static constexpr Duration kKeepTime = seconds(900);

  // `kind`: of its keys.
  CompletionLog(char kind, size_t max_requests) : kind_(kind), max_requests_(max_requests) {}
  char kind() const { return kind_; }

  struct Known {
    uint64_t inode = 0;
    uint64_t batch = 0;
  };

  const Known* find(Id128 request) const;
  // In the order of the batches.
  void add(uint64_t batch, Time now, const Completion& completion);
  // Adds the batch's record, if it has one, and the removal of old records.
  void write(uint64_t batch, Time now, std::vector<kv::Mutation>& mutations);

 private:
  char kind_;
  size_t max_requests_;
  struct Batch {
    uint64_t number = 0;
    Time added{};
    Completions record{};
  };
  std::deque<Batch> batches_;
  std::unordered_map<Id128, Known> requests_;
};

}  // namespace cairn::file
