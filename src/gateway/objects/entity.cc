#include "gateway/objects/entity.h"

#include <fmt/format.h>

#include <utility>

#include "base/reason.h"
#include "gateway/objects/segment_reader.h"

namespace cairn::objects {
namespace {

using Kind = object::Link::Kind;
using ReaderPtr = std::unique_ptr<object::Reader>;

ReadObject read_object_of(const std::string& bucket, const object::ObjectInfo& info) {
  return {bucket, info.key, info.version, info.modified_unix_ns, info.etag, info.attributes.tags};
}

// Follows one name. It sees each object on the way as the store has just read it, and decides there.
class LinkWalk final : public object::RangeChooser {
 public:
  LinkWalk(Requester& requester, Follow follow, object::RangeChooser* chooser, Entity& entity)
      : requester_(requester), follow_(follow), chooser_(chooser), entity_(entity) {}

  // Null, without `reads`.
  Task<Result<ReaderPtr>> run(object::BucketPtr bucket, object::ObjectName name, bool reads) {
    entity_.bucket = std::move(bucket);
    for (uint32_t hops = 0;; ++hops) {
      CO_TRY(ReaderPtr reader, co_await look_up(std::move(name), reads));
      if (link_.kind == Kind::none) co_return reader;
      if (link_.kind != Kind::symlink) co_return co_await assemble(std::move(reader), reads);
      if (hops == kMaxSymlinkHops) {
        co_return Error(Errc::condition_failed,
                        fmt::format("Too many levels of symbolic links, maximum allowed is {}", kMaxSymlinkHops));
      }
      CO_TRY(co_await go_to_target());
      name = entity_.key;
    }
  }

  Result<object::ByteRange> choose(const object::ObjectInfo& info) override {
    decided_ = true;
    if (!requester_.may(action_, *entity_.bucket, info.key, &info)) return access_denied();
    const object::Link& link = info.attributes.link;
    const bool follows = link.kind == Kind::symlink           ? follow_.symlinks
                         : link.kind == Kind::static_segments ? follow_.static_segments
                                                              : follow_.dynamic_segments;
    // A static symlink to a static symlink has the ETag of the object behind both.
    const std::string& etag = link.kind == Kind::symlink && !link.etag.empty() ? link.etag : info.etag;
    if (!expected_etag_.empty() && etag != expected_etag_) {
      return Error(
          Errc::condition_failed,
          fmt::format("Object Etag '{}' does not match X-Symlink-Target-Etag header '{}'", etag, expected_etag_));
    }
    // Copying a named version is meant to replace whichever is current. But a newer null version would be destroyed.
    const bool is_current = action_ == access::Action::get_object ||
                            entity_.bucket->config.versioning == object::Versioning::off ||
                            (info.version == object::kNullVersion && info.latest);
    if (entity_.is_copy_source && is_current) entity_.path.push_back(read_object_of(entity_.bucket->info.name, info));
    link_ = follows ? link : object::Link();
    if (link_.kind == Kind::none) return chooser_ != nullptr ? chooser_->choose(info) : object::ByteRange{0, info.size};
    entity_.info = info;
    return object::ByteRange{0, link_.kind == Kind::static_segments ? info.size : 0};
  }

 private:
  Task<Result<ReaderPtr>> look_up(object::ObjectName name, bool reads) {
    const object::Bucket& bucket = *entity_.bucket;
    entity_.key = name.key;
    action_ = name.version ? access::Action::get_object_version : access::Action::get_object;
    decided_ = false;
    Result<ReaderPtr> reader = ReaderPtr();
    if (reads) {
      reader = co_await requester_.store().open(bucket.info.name, std::move(name), this, requester_.context(&bucket));
    } else if (auto info =
                   co_await requester_.store().head(bucket.info.name, std::move(name), requester_.context(&bucket))) {
      CO_TRY(choose(*info));
      entity_.info = *std::move(info);
    } else {
      reader = info.error();
    }
    if (reader || decided_) co_return reader;
    co_return hide_from(requester_, action_, bucket, entity_.key, std::move(reader).error(),
                        follow_.readers_see_absence);
  }

  Task<Result<void>> go_to_target() {
    auto path = split_object_path(link_.target);
    if (!path) co_return Error(Errc::corrupt, "a symlink has no target");
    entity_.account = link_.account.empty() ? entity_.bucket->info.user : link_.account;
    if (!follow_.into_other_accounts && entity_.account != entity_.bucket->info.user) co_return access_denied();
    entity_.container = std::move(path->first);
    entity_.key = std::move(path->second);
    expected_etag_ = link_.etag;
    CO_TRY(entity_.bucket, co_await find_container(entity_.account, entity_.container));
    co_return Result<void>{};
  }

  Task<Result<object::BucketPtr>> find_container(std::string account, std::string container) {
    Result<object::BucketPtr> bucket = co_await requester_.find_container(account, container);
    if (bucket.code() != Errc::not_found) co_return bucket;
    if (!requester_.may_in_account(access::Action::list_bucket, account, container)) co_return access_denied();
    co_return Error(Errc::not_found, Reason::no_key, "key");
  }

  Task<Result<void>> list_segments() {
    const size_t slash = link_.target.find('/');
    const std::string container = link_.target.substr(0, slash);
    CO_TRY(const object::BucketPtr bucket, co_await find_container(entity_.bucket->info.user, container));
    if (!requester_.may(access::Action::list_bucket, *bucket)) co_return access_denied();
    for (object::ListQuery query{.prefix = link_.target.substr(slash + 1)};;) {
      CO_TRY(auto page, co_await requester_.store().list(bucket->info.name, query, requester_.context(bucket.get())));
      for (object::ObjectInfo& info : page.objects) {
        if (!requester_.may(access::Action::get_object, *bucket, info.key, &info)) co_return access_denied();
        const uint64_t size =
            info.attributes.link.kind == Kind::static_segments ? info.attributes.link.size : info.size;
        entity_.segments.push_back(
            {.container = container, .key = std::move(info.key), .etag = std::move(info.etag), .size = size});
        if (__builtin_add_overflow(link_.size, size, &link_.size) || entity_.segments.size() > kMaxDynamicSegments) {
          co_return Error(Errc::condition_failed,
                          fmt::format("A dynamic large object has at most {} segments.", kMaxDynamicSegments));
        }
      }
      if (!page.truncated) break;
      query.start_after = std::move(page.next);
    }
    link_.etag = etag_of_segments(entity_.segments);
    co_return Result<void>{};
  }

  Task<Result<ReaderPtr>> assemble(ReaderPtr manifest, bool reads) {
    if (follow_.depth >= kMaxManifestDepth) {
      co_return Error(Errc::condition_failed,
                      fmt::format("Manifests are nested more than {} deep.", kMaxManifestDepth));
    }
    if (link_.kind == Kind::dynamic_segments) {
      CO_TRY(co_await list_segments());
    } else if (reads) {
      CO_TRY(const std::string text, co_await read_whole(*manifest));
      CO_TRY(entity_.segments, decode_manifest(text));
    }
    object::ObjectInfo& info = entity_.info;
    entity_.manifest_etag = std::exchange(info.etag, link_.etag);
    info.size = link_.size;
    info.checksum.reset();
    info.parts.clear();
    object::ByteRange range{0, info.size};
    if (chooser_ != nullptr) {
      CO_TRY(range, chooser_->choose(info));
    }
    if (!reads) co_return ReaderPtr();
    co_return std::make_unique<SegmentReader>(requester_, entity_, range, follow_);
  }

  Requester& requester_;
  const Follow follow_;
  object::RangeChooser* const chooser_;
  Entity& entity_;
  access::Action action_ = access::Action::get_object;
  bool decided_ = false;  // about the object that is being looked up
  object::Link link_;     // of that object, if it is followed
  std::string expected_etag_;
};

}  // namespace

void guard_self_copy(const std::vector<ReadObject>& source, std::string_view bucket, std::string_view key,
                     object::WriteConditions& conditions) {
  for (const ReadObject& read : source) {
    if (read.bucket != bucket || read.key != key) continue;
    conditions.check = [read, other = conditions.check](const object::ObjectInfo* now) -> Result<void> {
      if (other) TRY(other(now));
      if (now != nullptr && read_object_of(read.bucket, *now) == read) return {};
      return Error(Errc::busy, "the object changed while it was being copied");
    };
  }
}

Error hide_from(const Requester& requester, access::Action action, const object::Bucket& bucket, std::string_view key,
                Error error, bool readers_see_absence) {
  // An outage tells nothing about the object, and the client should try again.
  const bool tells = error.code() == Errc::not_found || error.code() == Errc::corrupt;
  if (!tells || error.reason() == Reason::no_bucket) return error;
  const access::Decision reading = requester.decide(action, bucket, key);
  if (reading == access::Decision::denied_by_policy) return access_denied();
  if (bucket.config.from_minio) return reading == access::Decision::allowed ? std::move(error) : access_denied();
  const bool may_read = reading == access::Decision::allowed && (readers_see_absence || error.code() == Errc::corrupt);
  return may_read || requester.may(access::Action::list_bucket, bucket) ? std::move(error) : access_denied();
}

Task<Result<void>> head_entity(Requester& requester, object::BucketPtr bucket, object::ObjectName name, Follow follow,
                               Entity& entity) {
  LinkWalk walk(requester, follow, nullptr, entity);
  CO_TRY(co_await walk.run(std::move(bucket), std::move(name), false));
  co_return Result<void>{};
}

Task<Result<ReaderPtr>> open_entity(Requester& requester, object::BucketPtr bucket, object::ObjectName name,
                                    Follow follow, object::RangeChooser* chooser, Entity& entity) {
  LinkWalk walk(requester, follow, chooser, entity);
  co_return co_await walk.run(std::move(bucket), std::move(name), true);
}

Task<Result<std::string>> read_whole(object::Reader& reader) {
  std::string text;
  for (;;) {
    CO_TRY(const mem::BufChain piece, co_await reader.next());
    if (piece.empty()) co_return text;
    text.resize(text.size() + piece.size());
    piece.copy_metadata_to(std::as_writable_bytes(std::span(text)).last(piece.size()));
  }
}

}  // namespace cairn::objects
