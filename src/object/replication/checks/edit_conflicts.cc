#include "object/replication/checks/edit_conflicts.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "object/replication/checks/edit_history.h"
#include "object/replication/remote_reads.h"
#include "object/replication/remote_versions.h"
#include "object/replication/version_origin.h"

namespace cairn::object {
namespace {

// What the remote lacks or refuses to return is no edit that a pull could take.
template <typename T>
Result<std::optional<T>> unless_refused(Result<T> read) {
  if (read) return std::optional<T>(std::in_place, *std::move(read));
  if (read.code() != Errc::not_found && !is_lasting_failure(read.error())) return read.error();
  return std::optional<T>();
}

class ConflictCheck {
 public:
  ConflictCheck(ReplicationContext& context, const ReplicationLink& link, const ObjectInfo& local,
                const remote::ListEntry& copy)
      : context_(context), link_(link), local_(local), copy_(copy), history_(edit_history(local)) {}

  Task<Result<void>> run() {
    CO_TRY(const auto head, unless_refused(co_await link_.client->head(local_.key, {.version_id = copy_.version_id},
                                                                       link_.call.cancel)));
    if (!head) co_return Result<void>();
    origin_ = VersionOrigin::of_replica(local_.key, *head);
    if (origin_ && origin_->version.sequence != imported_sequence(local_)) co_return Result<void>();
    CO_TRY(co_await read_details());
    if (has_foreign_details(*head)) co_return conflict("metadata, ACL or expiry");
    // Tags and locks change in place, without a count, so they may be those of a state that was dropped.
    if (is_truncated()) co_return Result<void>();
    CO_TRY(co_await check_tags());
    if (origin_ ? !origin_->object_lock : !link_.bucket->config.object_lock) co_return Result<void>();
    if (!has_had(&EditState::is_held, 1)) {
      CO_TRY(const auto held,
             unless_refused(co_await link_.client->get_legal_hold(local_.key, copy_.version_id, link_.call.cancel)));
      if (held.value_or(false)) co_return conflict("legal hold");
    }
    co_return co_await check_retention(context_.core.wall.unix_ns() / seconds(1).ns);
  }

 private:
  bool is_truncated() const { return history_.size() > kRememberedStates; }
  bool has_had(auto field, auto value) const { return std::ranges::count(history_, value, field) > 0; }

  Error conflict(std::string_view what) const {
    return Error(Errc::unsupported,
                 fmt::format("the copy {} at the remote was edited elsewhere ({}); make that edit to version {} here, "
                             "or pull into a new bucket and replicate this one to an unused prefix",
                             copy_.version_id, what, format_version(local_.version)));
  }

  Task<Result<void>> read_details() {
    if (!origin_) co_return Result<void>();
    if (origin_->details.empty()) {
      const remote::GetOptions options{.max_bytes = kLargestDetailsBytes};
      CO_TRY(auto got, unless_refused(co_await read_remote_range(&context_, &link_, origin_->details_key(), options)));
      if (got) origin_->details = std::move(got->body);
    }
    if (Result<VersionDetails> parsed = origin_->parse_details()) details_ = *std::move(parsed);
    co_return Result<void>();
  }

  bool differs_from_origin(const remote::ObjectInfo& head) const {
    if (!details_) return true;
    Attributes posted = details_->attributes;
    take_metadata(posted, head.headers);
    return EditState::of(posted).details_crc != EditState::of(details_->attributes).details_crc;
  }

  bool has_foreign_details(const remote::ObjectInfo& head) const {
    const bool may_be_posted =
        origin_ ? origin_->precedes_post(copy_, head) : copy_.version_id == format_version(local_.sequence);
    const bool is_forgotten = is_truncated() && copy_.modified_unix_s < history_.front().modified_unix_s;
    if (may_be_posted && !is_forgotten && differs_from_origin(head) &&
        !has_had(&EditState::modified_unix_s, copy_.modified_unix_s)) {
      Attributes posted = local_.attributes;
      take_metadata(posted, head.headers);
      if (local_.attributes.content_type.empty()) posted.content_type.clear();
      if (EditState::of(posted).details_crc != history_.back().details_crc) return true;
    }
    if (!origin_ || !details_ || has_sent_or_pulled(details_->attributes, origin_->version.edits)) return false;
    Attributes pulled = details_->attributes;
    if (may_be_posted) take_metadata(pulled, head.headers);
    return !has_sent_or_pulled(pulled, origin_->version.edits);
  }

  // The count exposes an edit that has returned to an earlier state, such as a private ACL.
  bool has_sent_or_pulled(const Attributes& attributes, uint32_t edits) const {
    const uint32_t crc = EditState::of(attributes).details_crc;
    if (edits == 0 || crc == history_.back().details_crc || (is_truncated() && edits < history_.front().edits))
      return true;
    return std::ranges::any_of(
        history_, [&](const EditState& state) { return state.details_crc == crc && edits <= state.edits; });
  }

  Task<Result<void>> check_tags() {
    CO_TRY(const auto tags,
           unless_refused(co_await link_.client->get_tags(local_.key, copy_.version_id, link_.call.cancel)));
    // Tools that move a bucket drop its tags, which a resync must repair.
    if (!tags || tags->empty()) co_return Result<void>();
    const EditState theirs = EditState::of({.tags = Tags(tags->begin(), tags->end())});
    if (!has_had(&EditState::tags_crc, theirs.tags_crc)) co_return conflict("tags");
    co_return Result<void>();
  }

  Task<Result<void>> check_retention(int64_t now_unix_s) {
    EditState theirs;
    if (details_ && details_->has_retention) {
      theirs = EditState::of(details_->attributes);
    } else if (details_ || !origin_) {
      CO_TRY(const auto read,
             unless_refused(co_await link_.client->get_retention(local_.key, copy_.version_id, link_.call.cancel)));
      const remote::Retention retention = read.value_or(std::nullopt).value_or(remote::Retention());
      theirs.retained_until_unix_s = retention.until_unix_s;
      theirs.is_compliance = static_cast<uint16_t>(retention.mode == remote::LockMode::compliance);
    }
    // A replica's date is rounded up.
    const int64_t longest = std::ranges::max(history_, {}, &EditState::retained_until_unix_s).retained_until_unix_s + 1;
    const bool is_stricter =
        theirs.retained_until_unix_s > longest || (theirs.is_compliance != 0 && !has_had(&EditState::is_compliance, 1));
    if (is_stricter && theirs.retained_until_unix_s > now_unix_s) co_return conflict("retention");
    co_return Result<void>();
  }

  ReplicationContext& context_;
  const ReplicationLink& link_;
  const ObjectInfo& local_;
  const remote::ListEntry& copy_;
  const std::vector<EditState> history_;
  std::optional<VersionOrigin> origin_;
  std::optional<VersionDetails> details_;
};

}  // namespace

Task<Result<void>> require_no_foreign_edit(ReplicationContext* context, const ReplicationLink* link,
                                           const ObjectInfo* local, const remote::ListEntry* copy) {
  if (local->replication.state == ReplicationState::replica) co_return Result<void>();
  ConflictCheck check(*context, *link, *local, *copy);
  co_return co_await check.run();
}

}  // namespace cairn::object
