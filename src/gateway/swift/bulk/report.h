// BulkReport: the response to a request that does many things. Its status is 200, and its body says how they went.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gateway/swift/call.h"

namespace cairn::swift {

class BulkReport {
 public:
  // Errors: 406.
  static Outcome<BulkReport> of_deletes(const Call& call) { return make(call, true); }
  static Outcome<BulkReport> of_uploads(const Call& call) { return make(call, false); }

  void count(std::string_view path, const Outcome<void>& outcome);
  // The request as a whole can't go on.
  void fail(Failure failure) { failure_ = std::move(failure); }
  bool has_errors() const { return !errors_.empty(); }
  bool has_too_many_errors() const;
  Answer send(Call& call) const;

 private:
  static Outcome<BulkReport> make(const Call& call, bool deletes);

  std::string_view type_;
  bool deletes_ = false;
  uint64_t done_ = 0;
  uint64_t not_found_ = 0;
  std::vector<std::pair<std::string, std::string>> errors_;
  bool server_error_ = false;
  std::optional<Failure> failure_;
};

}  // namespace cairn::swift
