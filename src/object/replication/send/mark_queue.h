// MarkQueue: works off one kind of marks of one index range, several keys at a time. A key that is slow or keeps
// failing holds up no other.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "object/index/ranges.h"
#include "object/replication/send/key_sender.h"
#include "reactor/backoff.h"

namespace cairn::object {

class MarkQueue {
 public:
  // The keys that have a sender on this reactor, with their bucket.
  using BusyKeys = std::set<std::pair<Id128, std::string>>;
  // `prefix`: the marks' tag and range.
  MarkQueue(ReplicationContext& context, BusyKeys& busy, engine::GroupId group, std::string prefix,
            std::function<bool()> leads);

  // Until nothing is due, or another reactor leads the group. Errors: those of reading the marks or the bucket.
  Task<Result<void>> run();

 private:
  static constexpr uint64_t kKeysAtOnce = 16;
  using LinkPtr = std::shared_ptr<const ReplicationLink>;

  Task<Result<void>> run_passes();
  // These two return whether a mark was due.
  Task<Result<bool>> pass();
  Task<Result<bool>> start_page(std::vector<kv::KeyValue> items);
  Task<Result<void>> drop_page(std::vector<kv::KeyValue> items);
  bool is_due(const ReplicationMark& mark) const;
  Task<Result<LinkPtr>> open_link(BucketPtr bucket);
  // A page can take hours, in which the settings of the bucket and of its remote may change.
  Task<Result<LinkPtr>> renew_link(BucketPtr bucket);
  Task<void> send_marks(BucketPtr bucket, std::string key, std::vector<StoredMark> marks);
  Task<void> send_key(BucketPtr bucket, std::string key, std::vector<StoredMark> marks);
  Task<void> note_error(StoredMark mark, Error error, bool may_have_sent);
  // Marks that wait for their time must not be read at every poll.
  Task<Result<void>> rest();

  ReplicationContext& context_;
  BusyKeys& busy_;
  const engine::GroupId group_;
  const std::string prefix_;
  const std::function<bool()> leads_;
  Scope senders_{context_.core.loop};
  Semaphore slots_{context_.core.loop, kKeysAtOnce};
  BucketPtr bucket_;  // as of the last page
  uint64_t revision_ = 0;
  uint64_t first_revision_ = 0;  // of the last pass
  // Of a key with more versions than a page has marks, so that a scan does not list it for each page.
  struct LongListing {
    BucketPtr bucket{};
    RemoteKey listed{};
    Time until{};
  };
  std::optional<LongListing> long_listing_;
  LinkPtr link_;
  Time link_until_{};
  // Since the last page.
  bool has_progressed_ = false;
  bool has_failed_ = false;
  Backoff backoff_;  // between pages that get nowhere
};

}  // namespace cairn::object
