#include "backup/repository/pack_writer.h"

#include <utility>

#include "backup/repository/layout.h"

namespace cairn::backup::repo {
namespace {

constexpr size_t kUploadsInFlight = 3;
constexpr size_t kMaxPackBlocks = 32768;  // bounds the memory overhead of tiny blocks
constexpr size_t kMaxNodePackBytes = size_t{4} << 20;

}  // namespace

PackWriter::PackWriter(Bucket& bucket, std::string chain, uint64_t writer)
    : bucket_(bucket),
      chain_(std::move(chain)),
      writer_(writer),
      upload_slots_(bucket.environment().loop, kUploadsInFlight),
      uploads_(bucket.environment().loop) {
  ASSERT(bucket.environment().tuning.pack_bytes <= kGiB);  // an offset that wrapped would repeat a nonce
  const auto cancel_uploads = [](void* argument) {
    auto& self = *static_cast<PackWriter*>(argument);
    self.uploads_.cancel(self.bucket_.cancel().reason());
  };
  on_cancel_.arm(bucket.cancel(), cancel_uploads, this);
}

Task<Result<BlockRef>> PackWriter::add(PackKind kind, CompressedBlock block) {
  CO_TRY(status_);
  Pack& pack = open_[std::to_underlying(kind)];
  if (pack.blocks.empty()) pack.id = new_pack_id(writer_, bucket_.environment().secrets);
  const BlockRef ref{pack.id, pack.bytes, static_cast<uint32_t>(block.bytes.size()), block.plain_bytes, block.hash};
  pack.blocks.push_back(std::move(block.bytes));
  pack.bytes += ref.stored_bytes;
  added_bytes_ += ref.stored_bytes;
  if (pack.bytes >= bucket_.environment().tuning.pack_bytes || pack.blocks.size() == kMaxPackBlocks ||
      (kind != PackKind::data && pack.bytes >= kMaxNodePackBytes)) {
    CO_TRY(co_await start_upload(pack));
  }
  co_return ref;
}

Task<Result<void>> PackWriter::flush() {
  for (Pack& pack : open_) {
    if (!pack.blocks.empty()) CO_TRY(co_await start_upload(pack));
  }
  co_await uploads_.join();
  co_return status_;
}

Task<Result<void>> PackWriter::start_upload(Pack& pack) {
  CO_TRY(co_await upload_slots_.take(1, bucket_.cancel()));
  uploads_.spawn(&PackWriter::upload, this, std::exchange(pack, Pack()));
  co_return status_;
}

Task<void> PackWriter::upload(Pack pack) {
  Executor& executor = bucket_.environment().executor;
  const std::string name = pack_name(chain_, pack.id);
  remote::Body body;
  co_await executor.run([&] {
    encrypt_pack(bucket_.key().pack_key(name), pack.blocks);
    for (const std::string& block : pack.blocks) body.append(block);
  });
  Result<void> stored = co_await bucket_.put(
      name, std::move(body), {.retention = bucket_.pack_retention(), .authenticated = true}, uploads_.token());
  if (!stored && status_) {
    status_ = std::move(stored);
    uploads_.cancel();
  }
  // Returning this much memory to the kernel would stall the reactor.
  co_await executor.run([&] { pack.blocks.clear(); });
  upload_slots_.give();
}

}  // namespace cairn::backup::repo
