#include "remote/testing/fake_server.h"

#include <algorithm>

#include <fmt/format.h>

namespace cairn::remote {
namespace {

std::string joined(const Body& body) {
  std::string bytes;
  bytes.reserve(body.size());
  for (const std::string_view piece : body.pieces()) bytes += piece;
  return bytes;
}

// What a request works on when it takes effect.
struct FakeTarget {
  FakeBucket& bucket;
  const std::string& key;
  int64_t now_unix_s;

  Result<FakeVersion*> version(const std::string& id) const {
    if (FakeVersion* const found = bucket.find(key, id)) return found;
    return Error(Errc::not_found, "not found");
  }
  Result<FakeVersion*> lockable_version(const std::string& id) const {
    if (!bucket.lock.enabled) return Error(Errc::invalid_argument, "the bucket has no object lock");
    return version(id);
  }
  Result<ObjectInfo> info(const GetOptions& options) const {
    TRY(const FakeVersion* const found, version(options.version_id));
    const auto match = options.headers.find("if-match");
    if (match != options.headers.end() && match->second != found->etag) {
      return Error(Errc::condition_failed, "the request's condition does not hold");
    }
    ObjectInfo result{found->body.size(), found->etag, bucket.versioning == Versioning::off ? "" : found->id,
                      found->modified_unix_s, found->headers};
    if (bucket.denies_get_legal_hold) result.headers.erase("x-amz-object-lock-legal-hold");
    if (!found->tags.empty()) result.headers["x-amz-tagging-count"] = std::to_string(found->tags.size());
    return result;
  }
};

}  // namespace

// Effects capture by value, since a late one outlives its call and its client.
class FakeClient final : public S3Client {
 public:
  FakeClient(FakeServer& server, Loop& loop, const Settings& settings)
      : server_(server), loop_(loop), settings_(settings), location_(*parse_url(settings.url)) {}

  Task<Result<WriteResult>> put(std::string key, Body body, PutOptions options, CancelToken cancel) override {
    auto effect = [=, bytes = joined(body)](FakeTarget at) {
      return at.bucket.put(at.key, bytes, options, at.now_unix_s);
    };
    return call<WriteResult>(Operation::put, key, cancel, std::move(effect), body.size());
  }

  Task<Result<GetResult>> get(std::string key, GetOptions options, CancelToken cancel) override {
    const auto effect = [=](FakeTarget at) -> Result<GetResult> {
      TRY(const ObjectInfo info, at.info(options));
      if ((*at.version(options.version_id))->archived) return Error(Errc::permission_denied, "InvalidObjectState");
      if ((options.offset != 0 || options.length != 0) && options.offset >= info.size) {
        return Error(Errc::invalid_argument, "the range starts beyond the object");
      }
      if (options.length == 0 && info.size - options.offset > options.max_bytes) {
        return Error(Errc::too_large, "the response is too large");
      }
      const std::string& body = (*at.version(options.version_id))->body;
      return GetResult{info, body.substr(options.offset, options.length == 0 ? info.size : options.length)};
    };
    CO_TRY(GetResult result, co_await call<GetResult>(Operation::get, key, cancel, effect));
    server_.counters_.downloaded_bytes += result.body.size();
    CO_TRY(co_await loop_.sleep(transfer_time(result.body.size()), cancel));
    co_return result;
  }

  Task<Result<ObjectInfo>> head(std::string key, GetOptions options, CancelToken cancel) override {
    return call<ObjectInfo>(Operation::head, key, cancel, [=](FakeTarget at) { return at.info(options); });
  }

  Task<Result<WriteResult>> remove(std::string key, DeleteOptions options, CancelToken cancel) override {
    return call<WriteResult>(Operation::remove, key, cancel,
                             [=](FakeTarget at) { return at.bucket.remove(at.key, options, at.now_unix_s); });
  }

  Task<Result<ListPage>> list(ListOptions options, CancelToken cancel) override {
    return list_page(std::move(options), false, cancel);
  }
  Task<Result<ListPage>> list_versions(ListOptions options, CancelToken cancel) override {
    return list_page(std::move(options), true, cancel);
  }

  Task<Result<Upload>> create_upload(std::string key, PutOptions options, CancelToken cancel) override {
    return call<Upload>(Operation::create_upload, key, cancel, [=](FakeTarget at) {
      const std::string id = fmt::format("u{}", ++at.bucket.last_sequence);
      at.bucket.uploads[id] = {.key = at.key, .options = options};
      return Upload{key, id};
    });
  }

  Task<Result<std::string>> upload_part(Upload upload, uint32_t number, Body body, CancelToken cancel) override {
    auto effect = [=, bytes = joined(body)](FakeTarget at) { return at.bucket.upload_part(upload.id, number, bytes); };
    return call<std::string>(Operation::upload_part, upload.key, cancel, std::move(effect), body.size());
  }

  Task<Result<WriteResult>> complete_upload(Upload upload, std::vector<std::string> etags, Headers headers,
                                            CancelToken cancel) override {
    return call<WriteResult>(Operation::complete_upload, upload.key, cancel, [=](FakeTarget at) {
      return at.bucket.complete_upload(upload.id, etags, headers, at.now_unix_s);
    });
  }

  Task<Result<void>> abort_upload(Upload upload, CancelToken cancel) override {
    return call<void>(Operation::abort_upload, upload.key, cancel, [=](FakeTarget at) {
      at.bucket.uploads.erase(upload.id);
      return Result<void>{};
    });
  }

  Task<Result<Tags>> get_tags(std::string key, std::string version_id, CancelToken cancel) override {
    return call<Tags>(Operation::get_attribute, key, cancel, [=](FakeTarget at) -> Result<Tags> {
      TRY(const FakeVersion* const version, at.version(version_id));
      return version->tags;
    });
  }

  Task<Result<void>> put_tags(std::string key, std::string version_id, Tags tags, CancelToken cancel) override {
    return call<void>(Operation::put_attribute, key, cancel, [=](FakeTarget at) -> Result<void> {
      TRY(FakeVersion* const version, at.version(version_id));
      version->tags = tags;
      return {};
    });
  }

  Task<Result<std::optional<Retention>>> get_retention(std::string key, std::string version_id,
                                                       CancelToken cancel) override {
    using Found = std::optional<Retention>;
    return call<Found>(Operation::get_attribute, key, cancel, [=](FakeTarget at) -> Result<Found> {
      TRY(const FakeVersion* const version, at.version(version_id));
      return version->retention;
    });
  }

  Task<Result<void>> put_retention(std::string key, std::string version_id, Retention retention,
                                   CancelToken cancel) override {
    return call<void>(Operation::put_attribute, key, cancel, [=](FakeTarget at) -> Result<void> {
      TRY(FakeVersion* const version, at.lockable_version(version_id));
      if (retention.until_unix_s <= at.now_unix_s)
        return Error(Errc::invalid_argument, "the retention ends in the past");
      const Retention old = version->retention.value_or(Retention{});
      if (old.until_unix_s > at.now_unix_s &&
          (retention.until_unix_s < old.until_unix_s || retention.mode != old.mode)) {
        return Error(Errc::permission_denied, "object lock protects the version");
      }
      version->retention = retention;
      return {};
    });
  }

  Task<Result<bool>> get_legal_hold(std::string key, std::string version_id, CancelToken cancel) override {
    return call<bool>(Operation::get_attribute, key, cancel, [=](FakeTarget at) -> Result<bool> {
      if (at.bucket.denies_get_legal_hold) return Error(Errc::permission_denied, "access denied");
      TRY(const FakeVersion* const version, at.lockable_version(version_id));
      return version->legal_hold;
    });
  }

  Task<Result<void>> put_legal_hold(std::string key, std::string version_id, bool on, CancelToken cancel) override {
    return call<void>(Operation::put_attribute, key, cancel, [=](FakeTarget at) -> Result<void> {
      TRY(FakeVersion* const version, at.lockable_version(version_id));
      version->legal_hold = on;
      return {};
    });
  }

  Task<Result<Versioning>> versioning(CancelToken cancel) override {
    return call<Versioning>(Operation::get_bucket, "", cancel, [](FakeTarget at) -> Result<Versioning> {
      if (at.bucket.denies_get_versioning) return Error(Errc::permission_denied, "access denied");
      return at.bucket.versioning;
    });
  }
  Task<Result<LockConfiguration>> lock_configuration(CancelToken cancel) override {
    return call<LockConfiguration>(Operation::get_bucket, "", cancel, [](FakeTarget at) { return at.bucket.lock; });
  }
  Task<Result<int64_t>> server_time_unix_s(CancelToken cancel) override {
    return call<int64_t>(Operation::get_bucket, "", cancel, [](FakeTarget at) { return at.now_unix_s; });
  }

 private:
  using Operation = FakeServer::Operation;
  using Fault = FakeServer::Fault;

  Task<Result<ListPage>> list_page(ListOptions options, bool versions, CancelToken cancel) {
    const std::string prefix = options.prefix;
    options.prefix.insert(0, location_.prefix);
    if (!options.start_after.empty()) options.start_after.insert(0, location_.prefix);
    if (server_.options_.short_pages) {
      options.max_keys = std::min(options.max_keys, 1 + static_cast<uint32_t>(loop_.rng().below(4)));
    }
    return call<ListPage>(Operation::list, prefix, cancel, [=, root_size = location_.prefix.size()](FakeTarget at) {
      ListPage page = at.bucket.list(options, versions);
      for (ListEntry& entry : page.entries) entry.key.erase(0, root_size);
      for (std::string& folder : page.common_prefixes) folder.erase(0, root_size);
      return page;
    });
  }

  template <typename T>
  Task<Result<T>> call(Operation operation, std::string key, CancelToken cancel,
                       std::function<Result<T>(FakeTarget)> effect, uint64_t uploaded_bytes = 0) {
    key.insert(0, location_.prefix);
    const auto named = [&](Error error) {
      return std::move(error).with_context(fmt::format("remote '{}': {}/{}", settings_.name, location_.bucket, key));
    };
    const auto apply = [server = &server_, name = location_.bucket, key, run = std::move(effect)]() -> Result<T> {
      if (!server->buckets_.contains(name)) return Error(Errc::unavailable, "the bucket does not exist");
      return run({server->bucket(name), key, server->now_unix_s()});
    };
    const auto fault = co_await arrive(operation, key, uploaded_bytes, cancel);
    if (!fault) co_return named(fault.error());
    if (*fault == Fault::land_late || *fault == Fault::repeat_late) {
      server_.late_.emplace(server_.clock_.now() + up_to(server_.options_.late_max), [apply] { (void)apply(); });
    }
    if (*fault == Fault::land_late) co_return named(Error(Errc::unavailable, "the transfer has stalled"));
    if (*fault == Fault::repeat) (void)apply();
    Result<T> result = apply();
    CO_TRY(co_await loop_.sleep(up_to(server_.options_.latency_max), cancel));
    if (*fault == Fault::lose_response) co_return named(Error(Errc::unavailable, "the connection failed"));
    if (!result) co_return named(result.error());
    co_return result;
  }

  // Everything before a request's effect.
  Task<Result<Fault>> arrive(Operation operation, std::string key, uint64_t uploaded_bytes, CancelToken cancel) {
    ++server_.counters_.calls[static_cast<size_t>(operation)];
    CO_TRY(co_await loop_.sleep(up_to(server_.options_.latency_max) + transfer_time(uploaded_bytes), cancel));
    server_.land_until(server_.clock_.now());
    const Fault fault = server_.fault_hook_ ? server_.fault_hook_(operation, key) : Fault::none;
    if (fault == Fault::refuse || !server_.options_.reachable) {
      co_return Error(Errc::unavailable, "the server is unreachable");
    }
    if (settings_.secret_key != server_.options_.secret_key) {
      co_return Error(Errc::unauthenticated, "the secret key is wrong; check the remote's credentials");
    }
    server_.counters_.uploaded_bytes += uploaded_bytes;
    co_return fault;
  }

  Duration up_to(Duration longest) { return nanoseconds(loop_.rng().below(longest.ns + 1)); }
  Duration transfer_time(uint64_t bytes) const {
    const uint64_t rate = server_.options_.bytes_per_s;
    return rate == 0 ? Duration{} : nanoseconds(bytes * seconds(1).ns / rate);
  }

  FakeServer& server_;
  Loop& loop_;
  const Settings settings_;
  const Location location_;
};

Settings FakeServer::settings(const std::string& path) {
  return {.name = path.substr(0, path.find('/')),
          .url = "http://fake.invalid/" + path,
          .access_key = "fake-access-key",
          .secret_key = Options().secret_key};
}

void FakeServer::land_until(Time time) {
  while (!late_.empty() && late_.begin()->first <= time) late_.extract(late_.begin()).mapped()();
}

Result<std::unique_ptr<S3Client>> FakeFactory::open(const Settings& settings) {
  TRY(validate(settings));
  return std::make_unique<FakeClient>(server_, loop_, settings);
}

}  // namespace cairn::remote
