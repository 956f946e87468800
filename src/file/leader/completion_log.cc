#include "file/leader/completion_log.h"

#include <algorithm>

#include "file/leader/keys.h"

namespace cairn::file {

const CompletionLog::Known* CompletionLog::find(Id128 request) const {
  const auto found = requests_.find(request);
  return found == requests_.end() ? nullptr : &found->second;
}

void CompletionLog::add(uint64_t batch, Time now, const Completion& completion) {
  if (batches_.empty() || batches_.back().number != batch) batches_.emplace_back(batch, now);
  batches_.back().record.list.push_back(completion);
  requests_[completion.request] = {.inode = completion.inode, .batch = batch};
}

void CompletionLog::write(uint64_t batch, Time now, std::vector<kv::Mutation>& mutations) {
  constexpr size_t kMaxRemovals = 256;
  for (size_t i = 0; i < kMaxRemovals && !batches_.empty() && batches_.front().number < batch; ++i) {
    const Batch& oldest = batches_.front();
    if (requests_.size() <= max_requests_ && oldest.added + kKeepTime > now) break;
    for (const Completion& completion : oldest.record.list) requests_.erase(completion.request);
    mutations.push_back({keys::numbered(kind_, oldest.number), std::nullopt});
    batches_.pop_front();
  }
  const auto own = std::ranges::lower_bound(batches_, batch, {}, &Batch::number);
  if (own == batches_.end() || own->number != batch) return;
  mutations.push_back({keys::numbered(kind_, batch), seal_record(own->record, 0)});
}

}  // namespace cairn::file
