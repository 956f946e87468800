#include "object/data/stored_reader.h"
#include "erasure/stripes.h"
#include "object/cipher.h"
#include "object/placement/coded_data.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/reason.h"

namespace cairn::object {
namespace {

// For positions that neither respond nor refuse.
constexpr Duration kCodedReadTimeout = seconds(30);
constexpr Duration kReaderIdleTime = milliseconds(500);
constexpr uint32_t kPiecesUntilLargerFetch = 8;

}  // namespace

StoredReader::StoredReader(Core& core, Objects::Found found, ByteRange range, CallContext context)
    : core_(core),
      context_(context),
      info_(std::move(found.info)),
      layout_(found.parts ? Layout(*found.parts) : Layout(found.record.data)),
      position_(range.offset),
      end_(range.offset + range.length),
      delivered_(range.offset),
      bucket_(found.bucket.bucket_id()),
      data_(found.record.data.id),
      looked_up_(found.looked_up),
      etag_(std::move(found.record.etag)),
      parts_(std::move(found.parts)),
      object_key_(std::move(found.object_key)) {
  ASSERT(end_ <= layout_.size());
  if (position_ == end_) return;
  start_fetch();
  idle_since_ = core_.loop.now();
  core_.loop.arm_in(idle_timer_, kReaderIdleTime);
  // A single read can't be caught half-way, unless it has to wait for its turn.
  if (position_ == end_ && !context_.background) return;
  start_lease();
}

void StoredReader::start_lease() {
  lease_ = std::make_shared<Lease>();
  // Not the group of the key's range, which may change while the reader reads.
  lease_->group = core_.client.group_of_key(bucket_);
  lease_->data = data_.lease();
  core_.background.spawn(&StoredReader::keep_lease, &core_, lease_, looked_up_ + kLeaseRenewal);
}

StoredReader::~StoredReader() {
  core_.loop.disarm(idle_timer_);
  if (lease_ != nullptr) lease_->cancel.cancel();
}

// A copy waits for its turn to write while the writers before it wait for memory, so it must not keep any from them.
void StoredReader::check_idle(void* self) {
  StoredReader& reader = *static_cast<StoredReader*>(self);
  Loop& loop = reader.core_.loop;
  loop.arm_in(reader.idle_timer_, kReaderIdleTime);
  const Fetch* const ahead = reader.ahead_.get();
  if (ahead == nullptr || !ahead->done.is_set() || !ahead->result) return;
  if (loop.now() - reader.idle_since_ < kReaderIdleTime || !reader.core_.pool.has_waiters()) return;
  reader.position_ -= ahead->result->size();
  reader.ahead_.reset();
}

Task<Result<void>> StoredReader::await_fetch() {
  if (ahead_ == nullptr) start_fetch();
  idle_since_ = Time::never();
  Result<void> waited = co_await ahead_->done.wait(context_.cancel);
  const std::optional<engine::ChunkId> disputed = ahead_->disputed;
  if (waited && disputed && (info_.encryption.mode == EncryptionMode::none || !object_key_.empty())) {
    co_await resolve_dispute(*disputed);
    waited = co_await ahead_->done.wait(context_.cancel);
  }
  idle_since_ = core_.loop.now();
  co_return waited;
}

Task<void> StoredReader::resolve_dispute(engine::ChunkId stripe) {
  ahead_->disputed.reset();
  ahead_->result = Error(Errc::unavailable);  // The search needs the memory.
  if (lease_ == nullptr) start_lease();
  TaggedRun run{.data = layout_.at(delivered_, end_).run, .etag = etag_, .key = object_key_};
  if (parts_) {
    for (const TablePart& part : parts_->parts) {
      if (part.data.size > 0 && part.data.id == run.data.id) run.etag = part.etag;
    }
  }
  Result<VerifiedSources> found = co_await find_verified_sources(&core_, std::move(run), stripe, context_);
  if (!found) {
    ahead_->result = found.error();
    co_return;
  }
  verified_ = *std::move(found);
  position_ = delivered_;
  start_fetch();
}

Result<void> StoredReader::unlock(std::string_view customer_key) {
  if (info_.encryption.mode != EncryptionMode::customer) return {};
  TRY(object_key_, unwrap_key(customer_key, info_.encryption.wrapped_key));
  return {};
}

void StoredReader::start_fetch() {
  Layout::Span span = layout_.at(position_, end_);
  const bool is_paced = context_.background && !span.run.striping;
  const uint32_t most = is_paced ? std::min(fetch_bytes_, core_.client.background_piece_bytes()) : fetch_bytes_;
  if (most < kPieceBytes) span.length = std::min<uint64_t>(span.length, most - span.offset % most);
  ahead_ = std::make_shared<Fetch>(core_.loop);
  ahead_->background = context_.background;
  if (!span.run.striping) {
    const Piece piece = piece_at(span.run.id, span.offset, span.length);
    position_ += piece.length;
    core_.background.spawn(&StoredReader::fetch, &core_, ahead_, piece, context_.deadline);
    return;
  }
  const Result<erasure::StripeRun> run = stripes_of(core_, span.run);
  if (!run) {
    ahead_->result = run.error();
    ahead_->done.set();
    return;
  }
  const erasure::Stripe stripe = run->at(static_cast<uint32_t>(span.offset / run->stripe_bytes()));
  engine::Extent range{.offset = static_cast<uint32_t>(span.offset % run->stripe_bytes())};
  range.length = static_cast<uint32_t>(std::min<uint64_t>(span.length, stripe.bytes - range.offset));
  range.length = core_.stripes->read_length(stripe, range);
  position_ += range.length;
  if (const auto known = verified_.find(stripe.id); known != verified_.end()) ahead_->sources = known->second;
  core_.background.spawn(&StoredReader::fetch_coded, &core_, ahead_, stripe, range, context_.deadline);
}

Task<void> StoredReader::fetch_coded(Core* core, std::shared_ptr<Fetch> fetch, erasure::Stripe stripe,
                                     engine::Extent range, Time deadline) {
  if (fetch->background) (void)co_await core->client.await_turn(range.length, core->background.token());
  const client::CallContext call{.deadline = std::min(deadline, core->loop.now() + kCodedReadTimeout),
                                 .cancel = core->background.token(),
                                 .overload_deadline = deadline,
                                 .background = fetch->background};
  if (const erasure::Positions sources = fetch->sources.value_or(0); sources != 0) {
    fetch->result = co_await core->stripes->read_from(stripe, range, sources, call);
    // Other fragments may still exist, so this must not count as lost data.
    if (fetch->result.code() == Errc::not_found)
      fetch->result = Error(Errc::unavailable, "a verified fragment is gone");
  } else {
    fetch->result = co_await core->stripes->read(stripe, range, call);
    const bool is_refused = fetch->result.code() == Errc::corrupt || fetch->result.code() == Errc::unavailable;
    // Fragments that agree can be wrong too, if one was rebuilt from another.
    if (!fetch->sources && (fetch->result || is_refused) && core->stripes->suspects().may_mismatch(stripe.id))
      fetch->disputed = stripe.id;
  }
  fetch->done.set();
}

Task<void> StoredReader::fetch(Core* core, std::shared_ptr<Fetch> fetch, Piece piece, Time deadline) {
  if (fetch->background) (void)co_await core->client.await_turn(piece.length, core->background.token());
  Result<mem::BufChain> read = co_await core->client.chunk_read(
      piece.chunk, piece.offset, piece.length, {.deadline = deadline, .background = fetch->background});
  if (read && read->size() != piece.length) {
    read = Error(Errc::corrupt,
                 fmt::format("chunk {} ends {} bytes too early", piece.chunk.to_string(), piece.length - read->size()));
  }
  fetch->result = std::move(read);
  fetch->done.set();
}

Task<void> StoredReader::keep_lease(Core* core, std::shared_ptr<Lease> lease, Time from) {
  if (!co_await core->loop.sleep_until(from, lease->cancel)) co_return;
  do {
    core->metrics.leases.add();
    // An error: the next renewal is soon, and if they all fail, a read fails with a clear error.
    (void)co_await core->client.lease_renew(lease->group, lease->data, kLeaseTime,
                                            {.deadline = core->loop.now() + kLeaseRenewal});
  } while (co_await core->loop.sleep(kLeaseRenewal, lease->cancel));
}

Task<Result<void>> StoredReader::begin() {
  if (ahead_ == nullptr && position_ == end_) co_return Result<void>{};
  CO_TRY(co_await await_fetch());
  // A dispute is left to next() if it needs the key that unlock() brings.
  if (!ahead_->result && !ahead_->disputed) co_return ahead_->result.error();
  co_return Result<void>{};
}

void StoredReader::set_name(Objects& index, std::string bucket, ObjectName name) {
  index_ = &index;
  bucket_name_ = std::move(bucket);
  name_ = std::move(name);
}

Task<Error> StoredReader::explain_missing_data() {
  ASSERT(index_ != nullptr);
  CO_TRY(const auto now, co_await index_->find(bucket_name_, name_, context_));
  if (now->record.data.id != data_)
    co_return Error(Errc::unavailable, "the object was replaced while it was being read");
  core_.client.note_lost_data();
  co_return Error(Errc::corrupt, Reason::object_lost, "lost");
}

Task<Result<mem::BufChain>> StoredReader::next() {
  if (ahead_ == nullptr && position_ == end_) co_return mem::BufChain();
  CO_TRY(co_await await_fetch());
  if (ahead_->result.code() == Errc::not_found) {
    if (index_ != nullptr) {
      if (Error why = co_await explain_missing_data(); why.code() == Errc::corrupt) co_return why;
    }
    co_return Error(Errc::unavailable, "the object was deleted while it was being read, or its data is lost");
  }
  if (!ahead_->result) co_return ahead_->result.error();
  delivered_ += std::min<uint64_t>(ahead_->result->size(), kPieceBytes);
  if (ahead_->result->size() > kPieceBytes) co_return ahead_->result->split_front(kPieceBytes);
  mem::BufChain piece = *std::move(ahead_->result);
  ahead_.reset();
  if (fetch_bytes_ < kPieceBytes && ++pieces_since_pause_ % kPiecesUntilLargerFetch == 0) fetch_bytes_ *= 2;
  if (position_ < end_ && fetch_bytes_ == kPieceBytes) start_fetch();
  co_return piece;
}

void StoredReader::pause(size_t unused_bytes) {
  ASSERT(unused_bytes <= delivered_);
  delivered_ -= unused_bytes;
  position_ = delivered_;
  ahead_.reset();
  fetch_bytes_ = std::max<uint32_t>(fetch_bytes_ / 4, engine::kUnitBytes);
  pieces_since_pause_ = 0;
  if (lease_ == nullptr && position_ < end_) start_lease();
}

}  // namespace cairn::object
