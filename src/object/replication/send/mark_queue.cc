#include "object/replication/send/mark_queue.h"

#include <cstdlib>
#include <map>
#include <optional>

#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/replication/prefix_owner.h"

namespace cairn::object {
namespace {

constexpr size_t kMarksPerPage = 128;
constexpr Duration kBusyMarkPoll = milliseconds(200);
constexpr Duration kFailedRetryInterval = seconds(3600);
constexpr Duration kLongListingLifetime = seconds(60);
// In polls.
constexpr int64_t kLongestMarkBackoff = 4;

}  // namespace

MarkQueue::MarkQueue(ReplicationContext& context, BusyKeys& busy, engine::GroupId group, std::string prefix,
                     std::function<bool()> leads)
    : context_(context),
      busy_(busy),
      group_(group),
      prefix_(std::move(prefix)),
      leads_(std::move(leads)),
      backoff_(context.core.loop, {kBusyMarkPoll, context.options.poll * kLongestMarkBackoff}, Time::never(),
               context.call().cancel) {}

Task<Result<void>> MarkQueue::run() {
  Result<void> done = co_await run_passes();
  co_await senders_.join();
  if (done && bucket_ && !prefix_.starts_with(keys::kPendingMarks)) done = co_await rest();
  co_return done;
}

Task<Result<void>> MarkQueue::run_passes() {
  Loop& loop = context_.core.loop;
  const Duration poll = context_.options.poll;
  const bool is_pending = prefix_.starts_with(keys::kPendingMarks);
  Backoff pause(loop, {is_pending ? kBusyMarkPoll : poll}, Time::never(), context_.call().cancel);
  // For pending marks it stays for a while, because one write is mostly followed by others.
  for (Time until = loop.now() + poll; leads_() && (!is_pending || loop.now() < until);) {
    CO_TRY(const bool was_due, co_await pass());
    // Most other marks are not due, so their pass is repeated only for what it had to leave.
    if (!is_pending && (!was_due || prefix_.starts_with(keys::kRecheckMarks))) break;
    if (was_due) until = loop.now() + poll;
    CO_TRY(co_await pause.wait());
  }
  co_return Result<void>();
}

Task<Result<void>> MarkQueue::rest() {
  Loop& loop = context_.core.loop;
  const Duration period =
      prefix_.starts_with(keys::kFailedMarks) ? kFailedRetryInterval : context_.options.recheck_delay;
  const CallContext call = context_.call(bucket_->id);
  for (const Time until = loop.now() + nanoseconds(period.ns / 8); leads_() && loop.now() < until;) {
    CO_TRY(co_await loop.sleep_until(context_.core.next_tick(context_.options.poll), call.cancel));
    CO_TRY(const Buckets::Ref ref, co_await context_.buckets.resolve(bucket_->info.name, call));
    if (ref.state->config_revision != first_revision_) break;
  }
  co_return Result<void>();
}

Task<Result<bool>> MarkQueue::pass() {
  const Core& core = context_.core;
  bool was_due = false;
  first_revision_ = 0;
  const kv::ScanOptions range{.begin = prefix_, .end = kv::prefix_end(prefix_), .max_items = kMarksPerPage};
  for (client::KeyPager pages(core.client, group_, range); pages.more() && leads_();) {
    const bool is_stuck = std::exchange(has_failed_, false) && !has_progressed_;
    if (std::exchange(has_progressed_, false)) backoff_.reset();
    if (is_stuck) CO_TRY(co_await backoff_.wait());
    CO_TRY(auto items, co_await pages.next(core.background_call()));
    if (items.empty()) break;
    std::string last = items.back().key;
    if (prefix_.starts_with(keys::kPendingMarks)) {
      // The key's other versions wait for the next pass, which keeps them in order.
      last.resize(last.size() - sizeof(uint64_t));
    }
    pages.skip_to(kv::prefix_end(last));
    CO_TRY(const bool started, co_await start_page(std::move(items)));
    was_due |= started;
    // Or the next page would skip the rest of a key that is still busy.
    if (!prefix_.starts_with(keys::kPendingMarks)) co_await senders_.join();
  }
  co_return was_due;
}

bool MarkQueue::is_due(const ReplicationMark& mark) const {
  if (prefix_.starts_with(keys::kPendingMarks)) return true;
  const int64_t age_ns = std::abs(context_.core.wall.unix_ns() - mark.unix_ns);
  if (prefix_.starts_with(keys::kRecheckMarks)) return age_ns >= context_.options.recheck_delay.ns;
  return mark.revision != revision_ || age_ns >= kFailedRetryInterval.ns;
}

Task<Result<void>> MarkQueue::drop_page(std::vector<kv::KeyValue> items) {
  Commit commit;
  commit.require_absent(Guard::bucket, keys::bucket_state(keys::bucket_of(prefix_)));
  for (kv::KeyValue& item : items) commit.erase(std::move(item.key));
  co_return co_await commit.run_unless_blocked(context_.core, group_, context_.core.background_call().deadline);
}

Task<Result<bool>> MarkQueue::start_page(std::vector<kv::KeyValue> items) {
  CO_TRY(const auto range,
         co_await read_range(context_.core, keys::bucket_of(prefix_), context_.core.background_call()));
  if (!range) {
    CO_TRY(co_await drop_page(std::move(items)));
    co_return false;
  }
  CO_TRY(const Buckets::Ref ref,
         co_await context_.buckets.resolve(range->record.info.name, context_.call(range->bucket())));
  bucket_ = ref.state->bucket;
  revision_ = ref.state->config_revision;
  if (first_revision_ == 0) first_revision_ = revision_;
  bool was_due = false;
  std::map<std::string, std::vector<StoredMark>> due;
  for (kv::KeyValue& item : items) {
    CO_TRY(ReplicationMark mark, ReplicationMark::decode(item.value));
    if (!is_due(mark)) continue;
    was_due = true;
    const std::string key = keys::key_at(item.key);
    // During a split, two ranges have the mark.
    if (range->record.range.covers({key}) && !range->record.range.is_moving(key) && !busy_.contains({ref.id, key}))
      due[key].push_back({std::move(item), std::move(mark)});
  }
  if (due.empty()) co_return was_due;
  const Result<LinkPtr> link = co_await open_link(bucket_);
  if (!link) {
    context_.metrics.errors.add();
    co_await note_error(due.begin()->second.front(), link.error(), false);
    co_return true;
  }
  for (auto& [key, marks] : due) {
    CO_TRY(co_await slots_.take(1, context_.call().cancel));
    if (const Result<void> taken = co_await context_.key_slots.take(1, context_.call().cancel); !taken) {
      slots_.give();
      co_return taken.error();
    }
    senders_.spawn(&MarkQueue::send_key, this, bucket_, key, std::move(marks));
  }
  co_return true;
}

Task<Result<MarkQueue::LinkPtr>> MarkQueue::open_link(BucketPtr bucket) {
  if (link_ && link_->bucket == bucket && context_.core.loop.now() < link_until_) co_return link_;
  ReplicationLink link{.bucket = bucket, .call = context_.call(bucket->id)};
  if (!bucket->config.replication.rules.empty()) {
    CO_TRY(link, co_await context_.connect(bucket, bucket->config.replication.remote, link.call));
    // It also finds a wrong key or an outage before any data is read, and before versions are blamed for it.
    CO_TRY(co_await require_remote_versioning(&link));
    CO_TRY(co_await claim_prefix(&link, /*takes_over=*/false));
  }
  link_ = std::make_shared<ReplicationLink>(std::move(link));
  link_until_ = context_.core.loop.now() + context_.options.poll;
  co_return link_;
}

Task<Result<MarkQueue::LinkPtr>> MarkQueue::renew_link(BucketPtr bucket) {
  if (context_.core.loop.now() < link_until_) co_return link_;
  CO_TRY(const Buckets::Ref ref, co_await context_.buckets.resolve(bucket->info.name, context_.call(bucket->id)));
  co_return co_await open_link(ref.state->bucket);
}

Task<void> MarkQueue::send_key(BucketPtr bucket, std::string key, std::vector<StoredMark> marks) {
  if (busy_.emplace(bucket->id, key).second) {
    co_await send_marks(bucket, key, std::move(marks));
    busy_.erase({bucket->id, key});
  }
  context_.key_slots.give();
  slots_.give();
}

Task<void> MarkQueue::send_marks(BucketPtr bucket, std::string key, std::vector<StoredMark> marks) {
  LinkPtr link;
  CopyFinder copies;
  std::optional<KeySender> sender;
  std::optional<LongListing> earlier;
  if (long_listing_ && long_listing_->listed.key == key) earlier = std::exchange(long_listing_, {});
  Time listed_until = context_.core.loop.now() + kLongListingLifetime;
  for (const StoredMark& mark : marks) {
    const Result<LinkPtr> renewed = co_await renew_link(bucket);
    if (!renewed) co_return co_await note_error(mark, renewed.error(), false);
    if (!context_.core.client.is_near(group_)) break;
    if (!sender || link != *renewed) {
      sender.emplace(context_, **renewed, copies, group_, key);
      link = *renewed;
      // Only a scan's mark: any other may follow a change at the remote.
      if (earlier && earlier->bucket == link->bucket && context_.core.loop.now() < earlier->until &&
          mark.mark.revision != 0 && mark.mark.error.empty()) {
        sender->adopt_listing(std::move(earlier->listed));
        listed_until = earlier->until;
      }
      earlier.reset();
    }
    const Result<void> done = co_await sender->process(&mark);
    if (!done) co_return co_await note_error(mark, done.error(), true);
    has_progressed_ = true;
  }
  std::optional<RemoteKey> listed = sender ? sender->take_listing() : std::nullopt;
  if (listed && listed->versions.size() > kMarksPerPage)
    long_listing_ = LongListing{link->bucket, *std::move(listed), listed_until};
}

Task<void> MarkQueue::note_error(StoredMark mark, Error error, bool may_have_sent) {
  has_failed_ = true;
  if (context_.call().cancel.cancelled()) co_return;
  mark.mark.may_exist |= may_have_sent;
  mark.mark.error = describe_failure(error);
  // The failed request may land late too.
  if (may_have_sent && prefix_.starts_with(keys::kRecheckMarks)) mark.mark.unix_ns = context_.core.wall.unix_ns();
  if (mark.mark.encode() != mark.stored.value)
    (void)co_await rewrite_mark(&context_.core, group_, mark.stored, mark.mark);
}

}  // namespace cairn::object
