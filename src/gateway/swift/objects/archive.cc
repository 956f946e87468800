#include "gateway/swift/objects/archive.h"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "gateway/objects/entity.h"
#include "gateway/swift/auth/setters.h"
#include "gateway/swift/containers.h"
#include "gateway/swift/metadata.h"
#include "gateway/swift/objects/attributes.h"
#include "gateway/swift/objects/new_object.h"

namespace cairn::swift {
namespace {

std::string_view archive_location(const object::Bucket& bucket) {
  const std::string_view stack = value_of(bucket.config.container_headers, "x-versions-location");
  return stack.empty() ? value_of(bucket.config.container_headers, "x-history-location") : stack;
}

bool is_archived_delete(const object::ObjectInfo& copy) { return copy.attributes.content_type == kDeleteMarkerType; }

class Archive {
 public:
  Archive(Call& call, object::BucketPtr bucket, std::string key, object::WriteConditions& conditions)
      : call_(call),
        conditions_(conditions),
        setter_(call.store(), call.request.pool(), call.facts),
        bucket_(std::move(bucket)),
        key_(std::move(key)) {
    // The length keeps the copies of "a" apart from those of "a/b".
    prefix_ = fmt::format("{:03x}{}/", key_.size(), key_);
    setter_.set_principal({.user = bucket_->info.user, .only_account = bucket_->info.user});
    setter_.set_context(call.requester.context(), objects::address_of_peer(call.request.peer()), call.request_id);
  }

  Answer open() {
    auto found = co_await setter_.find_container(bucket_->info.user, decoded_header(archive_location(*bucket_)));
    if (found.code() == Errc::not_found)
      co_return Failure{412, "The container for this container's versions does not exist."};
    if (!found) co_return call_.failure(found.error());
    archive_ = *std::move(found);
    co_return co_await act_as_setter();
  }

  // A request whose condition fails must leave the archive as it is.
  Answer check_conditions() {
    if (!conditions_.check) co_return Outcome<void>();
    const auto current = co_await call_.store().head(bucket_->info.name, key_, setter_.context(bucket_.get()));
    if (!current && current.code() != Errc::not_found) co_return call_.failure(current.error());
    const Result<void> checked = conditions_.check(current ? &*current : nullptr);
    co_return checked ? Outcome<void>() : call_.failure(checked.error());
  }

  Answer push_current() {
    objects::Entity current{.is_copy_source = true};
    const auto reader =
        co_await objects::open_entity(setter_, bucket_, key_, objects::kFollowNothing, nullptr, current);
    if (reader.code() == Errc::not_found && current.path.empty()) {
      require_unchanged(nullptr, conditions_);
      co_return Outcome<void>();
    }
    if (!reader) co_return call_.failure(reader.error());
    objects::guard_self_copy(current.path, bucket_->info.name, key_, conditions_);
    co_return co_await copy(**reader, {archive_, prefix_ + format_timestamp((*reader)->info().modified_unix_ns)});
  }

  Answer push_marker() {
    NewObject marker{archive_,
                     prefix_ + format_timestamp(call_.now_unix_ns()),
                     {.attributes = {.content_type = std::string(kDeleteMarkerType)}},
                     &setter_};
    CO_TRY(co_await write_text(call_, std::move(marker), ""));
    co_return Outcome<void>();
  }

  Task<Outcome<bool>> pop() {
    // This comes before the listing, which a later write makes stale.
    const auto current = co_await call_.store().head(bucket_->info.name, key_, setter_.context(bucket_.get()));
    if (!current && current.code() != Errc::not_found) co_return call_.failure(current.error());
    require_unchanged(current ? &*current : nullptr, conditions_);
    CO_TRY(const auto newest, co_await newest_copy(""));
    if (!newest) co_return false;
    if (!is_archived_delete(*newest)) {
      CO_TRY(co_await restore(newest->key));
      CO_TRY(co_await erase(*newest));
      co_return true;
    }
    // Left by the other mode. Deleting an object restores that deletion, and the next delete what came before it.
    if (current) co_return false;
    CO_TRY(authorize_erase(newest->key));
    CO_TRY(auto older, co_await newest_copy(newest->key));
    if (older && is_archived_delete(*older)) older.reset();
    if (older) CO_TRY(co_await restore(older->key));
    // The copy outlives the marker, because a retry that finds the marker deletes the restored object.
    CO_TRY(co_await erase(*newest));
    if (older) CO_TRY(co_await erase(*older));
    co_return true;
  }

 private:
  // Without a recorded setter, the owner's rights stay in force.
  Answer act_as_setter() {
    const object::HeaderSetters& setters = bucket_->config.header_setters;
    auto found = setters.find("x-versions-location");
    if (found == setters.end()) found = setters.find("x-history-location");
    if (found == setters.end()) co_return Outcome<void>();
    auto principal = co_await principal_of_setter(call_, found->first, found->second);
    if (!principal && principal.error().status == 401)
      co_return Failure{
          403, fmt::format("Whoever set this container's {} has lost access. Set it again.", title_case(found->first))};
    if (!principal) co_return principal.error();
    const auto account = co_await setter_.load_account(bucket_->info.user);
    if (!account) co_return call_.failure(account.error());
    principal->only_account = bucket_->info.user;
    setter_.set_principal(*std::move(principal));
    co_return Outcome<void>();
  }

  // An expired copy is listed until it has been removed, and is skipped.
  Task<Outcome<std::optional<object::ObjectInfo>>> newest_copy(std::string before) {
    const object::CallContext context = setter_.context(archive_.get());
    for (object::ListQuery query{.prefix = prefix_, .max_keys = 1, .end_before = std::move(before), .reverse = true};
         ;) {
      CO_TRY(const auto page, co_await call_.store().list(archive_->info.name, query, context));
      if (page.objects.empty()) co_return std::optional<object::ObjectInfo>();
      query.end_before = page.objects.front().key;
      auto found = co_await call_.store().head(archive_->info.name, query.end_before, context);
      if (found) co_return std::optional(*std::move(found));
      if (found.code() != Errc::not_found) co_return call_.failure(found.error());
    }
  }

  // Links are copied as they are.
  Answer copy(object::Reader& reader, NewObject object) {
    const object::ObjectInfo& info = reader.info();
    if (info.encryption.mode == object::EncryptionMode::customer) {
      co_return Failure{400, fmt::format("The object {} is encrypted with a customer's key, so it can't be archived or "
                                         "restored: replace or delete it with S3.",
                                         info.key)};
    }
    const object::Attributes& old = info.attributes;
    object.requester = &setter_;
    object.commit.attributes = {.content_type = old.content_type,
                                .headers = old.headers,
                                .user_metadata = old.user_metadata,
                                .tags = old.tags,
                                .delete_at_unix_s = old.delete_at_unix_s,
                                .link = old.link};
    object.encryption = {info.encryption.mode, info.encryption.key_name, info.encryption.key_arn};
    object.commit.event = object::EventKind::copy;
    CO_TRY(co_await write_copy(call_, std::move(object), reader, info.size));
    co_return Outcome<void>();
  }

  Answer restore(std::string copy_key) {
    CO_TRY(authorize_erase(copy_key));
    objects::Entity entity;
    const auto reader =
        co_await objects::open_entity(setter_, archive_, copy_key, objects::kFollowNothing, nullptr, entity);
    if (!reader) {
      const Failure failure = call_.failure(reader.error());
      co_return failure.status == 404 ? Failure{503, "The archive has changed during the request. Try again."}
                                      : failure;
    }
    NewObject object{bucket_, key_, {.conditions = conditions_}};
    co_return co_await copy(**reader, std::move(object));
  }

  Outcome<void> authorize_erase(std::string_view copy_key) const {
    return setter_.may(access::Action::delete_object, *archive_, copy_key) ? Outcome<void>() : call_.denied();
  }

  // A copy that another request has replaced stays.
  Answer erase(const object::ObjectInfo& read) {
    object::WriteConditions conditions;
    conditions.check = [&read](const object::ObjectInfo* now) {
      const bool same = now != nullptr && now->modified_unix_ns == read.modified_unix_ns && now->etag == read.etag;
      return same ? Result<void>() : Errc::condition_failed;
    };
    const auto removed = co_await call_.store().remove(archive_->info.name, read.key, std::move(conditions),
                                                       setter_.context(archive_.get()));
    co_return removed || removed.code() == Errc::condition_failed ? Outcome<void>() : call_.failure(removed.error());
  }

  Call& call_;
  object::WriteConditions& conditions_;
  objects::Requester setter_;
  object::BucketPtr bucket_;
  object::BucketPtr archive_;
  std::string key_;
  std::string prefix_;
};

}  // namespace

bool has_archive(const object::Bucket& bucket) { return !archive_location(bucket).empty(); }

void require_unchanged(const object::ObjectInfo* read, object::WriteConditions& conditions) {
  const auto state_of = [](const object::ObjectInfo* info) -> std::optional<objects::ReadObject> {
    if (info == nullptr) return std::nullopt;
    return objects::ReadObject{
        .version = info->version, .modified_unix_ns = info->modified_unix_ns, .etag = info->etag};
  };
  conditions.check = [state_of, before = state_of(read),
                      other = conditions.check](const object::ObjectInfo* now) -> Result<void> {
    if (state_of(now) != before) return Error(Errc::busy, "another request has changed the object");
    return other ? other(now) : Result<void>();
  };
}

Answer check_history_location(Call& call, object::BucketPtr bucket) {
  if (value_of(bucket->config.container_headers, "x-history-location").empty()) co_return Outcome<void>();
  object::WriteConditions none;
  Archive archive(call, std::move(bucket), "", none);
  co_return co_await archive.open();
}

Answer archive_current(Call& call, object::BucketPtr bucket, std::string key, object::WriteConditions& conditions) {
  if (!has_archive(*bucket)) co_return Outcome<void>();
  Archive archive(call, std::move(bucket), std::move(key), conditions);
  CO_TRY(co_await archive.open());
  co_return co_await archive.push_current();
}

Task<Outcome<bool>> archive_delete(Call& call, object::BucketPtr bucket, std::string key,
                                   object::WriteConditions& conditions) {
  if (!has_archive(*bucket)) co_return false;
  const bool is_stack = bucket->config.container_headers.contains("x-versions-location");
  Archive archive(call, std::move(bucket), std::move(key), conditions);
  const Outcome<void> opened = co_await archive.open();
  if (!opened && is_stack && opened.error().status == 412) co_return false;
  CO_TRY(opened);
  CO_TRY(co_await archive.check_conditions());
  if (is_stack) co_return co_await archive.pop();
  CO_TRY(co_await archive.push_current());
  CO_TRY(co_await archive.push_marker());
  co_return false;
}

}  // namespace cairn::swift
