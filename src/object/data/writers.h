// The two kinds of Writer: of an object, of a part.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "base/reason.h"
#include "control/media.h"
#include "object/cipher.h"
#include "object/copies/shared_copy.h"
#include "object/data/uploads.h"
#include "object/encryption/object_keys.h"
#include "object/index/objects.h"
#include "object/placement/destination.h"
#include "object/small_data.h"

namespace cairn::object {

// A body of unknown length must not fill the devices before its commit is refused.
inline constexpr uint64_t kQuotaCheckBytes = uint64_t{8} << 20;

// What both do with their bytes.
class SinkWriter : public Writer {
 public:
  // `data` is in the bucket's index pool.
  SinkWriter(Core& core, Session& session, DataId data, CallContext context, size_t hold_bytes)
      : core_(core), sink_(core, session, data, context, hold_bytes), context_(context) {}

  void set_key(const ObjectKey& key) {
    ASSERT(sink_.data().size == 0);
    encryption_ = key.stored;
    key.key.empty() ? cipher_.reset() : void(cipher_.emplace(key.key));
  }
  Task<Result<void>> write(mem::BufChain data) override {
    if (!placed_) return place_and_write(std::move(data));
    return sink_.data().size < next_quota_check_ ? store(std::move(data)) : check_and_store(std::move(data));
  }
  uint64_t reserved_bytes() const override { return sink_.reserved_bytes(); }
  Task<Result<void>> pause() override { return sink_.pause(); }
  Task<void> abort() override { return sink_.discard(); }

 protected:
  // A coded pool that lacks positions leaves the data in a replicated one, from where the Converter fetches it.
  Task<Result<void>> place(control::PoolId pool, std::optional<uint64_t> size) {
    ASSERT(!placed_);
    placed_ = true;
    if (pool == sink_.data().pool() || size == 0) co_return Result<void>{};
    CO_TRY(const bool moved, co_await sink_.move_to(pool, size, erasure::Durability::one_spare));
    if (moved) co_return Result<void>{};
    const control::PoolId index = sink_.data().pool();
    const control::PoolId fallback = control::fallback_pool(core_.client.map(), pool, index);
    if (fallback != index) CO_TRY(co_await sink_.move_to(fallback, size, erasure::Durability::one_spare));
    core_.metrics.diverted.add();
    co_return Result<void>{};
  }

  Core& core_;
  DataSink sink_;
  CallContext context_;
  Encryption encryption_;

 private:
  Task<Result<void>> place_and_write(mem::BufChain data) {
    CO_TRY(co_await expect({}));
    co_return co_await write(std::move(data));
  }
  Task<Result<void>> store(mem::BufChain data) {
    return encryption_.mode == EncryptionMode::none ? sink_.write(std::move(data)) : write_encrypted(std::move(data));
  }
  Task<Result<void>> check_and_store(mem::BufChain data) {
    next_quota_check_ = sink_.data().size + kQuotaCheckBytes;
    // Any other trouble may have passed by the time of the commit.
    const Result<void> room = co_await check_quota(sink_.data().size + data.size());
    if (!room && is_quota_error(room.error())) co_return room;
    co_return co_await store(std::move(data));
  }
  Task<Result<void>> write_encrypted(mem::BufChain data) {
    if (!cipher_) co_return Error(Errc::permission_denied, Reason::wrong_customer_key, "customer key");
    CO_TRY(data, co_await cipher_->apply(core_.pool, core_.client, sink_.data().id, sink_.data().size, std::move(data),
                                         context_.cancel));
    co_return co_await sink_.write(std::move(data));
  }

  std::optional<Cipher> cipher_;
  bool placed_ = false;
  uint64_t next_quota_check_ = kQuotaCheckBytes;
};

class ObjectWriter final : public SinkWriter {
 public:
  ObjectWriter(Core& core, Session& session, Objects& objects, Directory& directory, DataId data, Buckets::Ref ref,
               std::string bucket, std::string key, CallContext context)
      : SinkWriter(core, session, data, context, kSmallObjectBytes),
        session_(session),
        objects_(objects),
        directory_(directory),
        ref_(std::move(ref)),
        bucket_(std::move(bucket)),
        key_(std::move(key)) {}

  Task<Result<void>> expect(Contents contents) override {
    const control::ClusterMap& map = core_.client.map();
    const Destination destination = Destination::of(map, ref_, contents.storage_class);
    storage_class_ = contents.storage_class;
    const bool is_small = contents.size && *contents.size <= kSmallObjectBytes;
    return place(is_small ? destination.index_pool : destination.pool_for(map, contents.size), contents.size);
  }
  Task<Result<void>> encrypt(EncryptionChoice choice) override {
    CO_TRY(const ObjectKey key, co_await make_object_key(core_, directory_, std::move(choice), context_));
    set_key(key);
    co_return Result<void>{};
  }
  Task<Result<void>> check_quota(uint64_t size) override { return objects_.check_quota(bucket_, key_, size, context_); }
  Task<bool> share(CopySource source) override {
    ASSERT(sink_.data().size == 0);
    const SharedCopy::Target target{Destination::of(core_.client.map(), ref_, storage_class_), encryption_};
    shared_ = co_await SharedCopy::make(core_, session_, objects_, std::move(source), target, context_);
    co_return shared_ != nullptr;
  }
  Task<Result<ObjectInfo>> commit(Commit commit) override {
    if (shared_) return objects_.commit_copy(bucket_, ref_.state->pool, key_, *shared_, std::move(commit), context_);
    return objects_.commit_put(bucket_, ref_.state->pool, key_, sink_, std::move(commit), encryption_, context_);
  }

 private:
  Session& session_;
  Objects& objects_;
  Directory& directory_;
  Buckets::Ref ref_;
  std::string bucket_;
  std::string key_;
  std::string storage_class_;
  std::unique_ptr<SharedCopy> shared_;
};

class PartWriter final : public SinkWriter {
 public:
  PartWriter(Core& core, Session& session, Uploads& uploads, DataId data, Uploads::Found upload, std::string key,
             uint32_t number, CallContext context)
      : SinkWriter(core, session, data, context, 0),
        uploads_(uploads),
        upload_(std::move(upload)),
        key_(std::move(key)),
        number_(number) {}

  Task<Result<void>> expect(Contents contents) override {
    const std::string& storage_class = upload_.record.options.attributes.storage_class;
    return place(Destination::of(core_.client.map(), upload_.bucket, storage_class).pool, contents.size);
  }
  Task<Result<void>> encrypt(EncryptionChoice choice) override {
    CO_TRY(std::string key, unwrap_key(choice.key, encryption_.wrapped_key));
    set_key({.stored = encryption_, .key = std::move(key)});
    co_return Result<void>{};
  }
  Task<Result<void>> check_quota(uint64_t size) override {
    return uploads_.check_quota(upload_, key_, number_, size, context_);
  }
  Task<Result<ObjectInfo>> commit(Commit commit) override {
    return uploads_.commit_part(upload_, key_, number_, sink_, std::move(commit), context_);
  }

 private:
  Uploads& uploads_;
  Uploads::Found upload_;
  std::string key_;
  uint32_t number_;
};

}  // namespace cairn::object
