#include "scenarios/checkers/register_history.h"

#include <map>
#include <set>

namespace cairn::scenarios {

uint64_t RegisterHistory::begin(Operation::Kind kind, Time now) {
  events_.push_back(operations_.size());
  operations_.push_back({.kind = kind, .value = operations_.size() + 1, .called_us = now.ns / 1000});
  return operations_.size();
}

void RegisterHistory::finish(uint64_t id, uint64_t value, Time now) {
  Operation& operation = operations_.at(id - 1);
  operation.value = value;
  operation.result = Errc::ok;
  operation.returned_us = now.ns / 1000;
  events_.push_back(id - 1);
}

std::optional<std::string> RegisterHistory::violation() const {
  std::set<uint64_t> observed;
  for (const Operation& operation : operations_) {
    if (operation.result) observed.insert(operation.value);
  }
  History history;
  std::map<size_t, size_t> numbers;
  for (const size_t index : events_) {
    const Operation& operation = operations_[index];
    if (const auto called = numbers.find(index); called != numbers.end()) {
      history.finish(called->second, Errc::ok, operation.returned_us);
    } else if (observed.contains(operation.value)) {
      numbers[index] = history.call(operation);
    }
  }
  return history.violation();
}

}  // namespace cairn::scenarios
