// DecryptingReader: the plain bytes of an encrypted object.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "base/reason.h"
#include "object/cipher.h"
#include "object/object_store.h"
#include "object/records/layout.h"

namespace cairn::object {

class DecryptingReader final : public Reader {
 public:
  // `inner` gives the stored bytes from `position` on, and no piece of it spans two parts. `key`: the object's, or
  // empty until unlock().
  DecryptingReader(std::unique_ptr<Reader> inner, Layout layout, uint64_t position, std::string_view key,
                   mem::Pool& pool, const client::Client& storage, CancelToken cancel)
      : inner_(std::move(inner)),
        layout_(std::move(layout)),
        position_(position),
        pool_(pool),
        storage_(storage),
        cancel_(cancel) {
    if (!key.empty()) cipher_.emplace(key);
  }

  const ObjectInfo& info() const override { return inner_->info(); }
  Result<void> unlock(std::string_view customer_key) override {
    TRY(const std::string key, unwrap_key(customer_key, info().encryption.wrapped_key));
    cipher_.emplace(key);
    return inner_->unlock(customer_key);
  }
  Task<Result<mem::BufChain>> next() override {
    if (!cipher_) co_return Error(Errc::permission_denied, Reason::wrong_customer_key, "customer key");
    CO_TRY(mem::BufChain stored, co_await inner_->next());
    if (stored.empty()) co_return stored;
    const Layout::Span span = layout_.at(position_, position_ + stored.size());
    ASSERT(span.length == stored.size());
    position_ += stored.size();
    co_return co_await cipher_->apply(pool_, storage_, span.run.cipher_id(), span.offset, std::move(stored), cancel_);
  }
  void pause(size_t unused_bytes) override {
    position_ -= unused_bytes;
    inner_->pause(unused_bytes);
  }

 private:
  std::unique_ptr<Reader> inner_;
  Layout layout_;
  uint64_t position_;
  mem::Pool& pool_;
  const client::Client& storage_;
  CancelToken cancel_;
  std::optional<Cipher> cipher_;
};

}  // namespace cairn::object
