// StoredReader: gives an object's bytes piece by piece, reading one piece ahead.
//
// What keeps the bytes there while it reads: deleted data stays for kDeleteGrace after it got into the delete queue
// (reaper.h), so a reader has at least that long from its look-up without doing anything. One that takes longer renews
// a lease on the data at the bucket's group, beginning well before the grace is over; the reaper passes over what is
// leased. No write, and nothing at all for a read of a few seconds. docs/decisions has what was rejected.
//
//   look-up        3 s            6 s            9 s       10 s
//      |── no lease ─┼── lease, renewed every 3 s ┼──────────┼──
//      └── data deleted at the earliest ────────────────────▶│ unless leased
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "erasure/stripe.h"
#include "object/core.h"
#include "object/data/verified_sources.h"
#include "object/index/objects.h"
#include "object/records/layout.h"
#include "reactor/sync.h"

namespace cairn::object {

// Deleted data is kept for at least this long.
inline constexpr Duration kDeleteGrace = seconds(10);
inline constexpr Duration kLeaseRenewal = seconds(3);
inline constexpr Duration kLeaseTime = seconds(12);
// A lease taken at the first renewal is there when the grace ends, even if one renewal failed.
static_assert(2 * kLeaseRenewal.ns < kDeleteGrace.ns && 2 * kLeaseRenewal.ns < kLeaseTime.ns);

class StoredReader final : public Reader {
 public:
  // `range` lies within the object.
  StoredReader(Core& core, Objects::Found found, ByteRange range, CallContext context);
  StoredReader(const StoredReader&) = delete;
  StoredReader& operator=(const StoredReader&) = delete;
  ~StoredReader() override;

  // Waits for the first piece, so that what can't be read is known before anything is promised to a client. not_found:
  // the bytes are gone, and whoever looked the object up must find out whether it is, too.
  Task<Result<void>> begin();
  // Lets next() tell lost data from an object that has been deleted meanwhile.
  void set_name(Objects& index, std::string bucket, ObjectName name);
  // After set_name(): why bytes of the object are missing. Reports lost data to health.
  Task<Error> explain_missing_data();

  const ObjectInfo& info() const override { return info_; }
  // The key serves only to verify an ETag; next() still returns the stored bytes.
  Result<void> unlock(std::string_view customer_key) override;
  Task<Result<mem::BufChain>> next() override;
  void pause(size_t unused_bytes) override;

 private:
  // One piece under way, or several that are decoded together. Shared with the read, which may outlive the reader.
  struct Fetch {
    explicit Fetch(Loop& loop) : done(loop) {}
    Event done;
    bool background = false;
    Result<mem::BufChain> result;
    std::optional<erasure::Positions> sources;  // its entry in `verified_`, if any
    std::optional<engine::ChunkId> disputed;    // the stripe, if the ETag has yet to verify it
  };
  // Shared with the renewals.
  struct Lease {
    CancelSource cancel;
    engine::GroupId group;
    Id128 data;
  };
  static Task<void> fetch(Core* core, std::shared_ptr<Fetch> fetch, Piece piece, Time deadline);
  static Task<void> fetch_coded(Core* core, std::shared_ptr<Fetch> fetch, erasure::Stripe stripe, engine::Extent range,
                                Time deadline);
  static Task<void> keep_lease(Core* core, std::shared_ptr<Lease> lease, Time from);
  static void check_idle(void* self);
  void start_fetch();
  void start_lease();
  // Fetches again what check_idle() has dropped.
  Task<Result<void>> await_fetch();
  // Starts the fetch again from verified sources, or makes it fail.
  Task<void> resolve_dispute(engine::ChunkId stripe);

  Core& core_;
  CallContext context_;
  ObjectInfo info_;
  Layout layout_;
  uint64_t position_;  // of the next fetch
  uint64_t end_;
  uint64_t delivered_;  // the end of the last piece
  // Below kPieceBytes after a pause, and nothing is read ahead then: a slow caller would leave most of it unused.
  uint32_t fetch_bytes_ = kPieceBytes;
  uint32_t pieces_since_pause_ = 0;
  Id128 bucket_;
  DataId data_;
  Time looked_up_;
  std::string etag_;
  std::optional<PartTable> parts_;
  std::string object_key_;
  VerifiedSources verified_;
  Objects* index_ = nullptr;  // null: it has no name
  std::string bucket_name_;
  ObjectName name_{std::string()};
  std::shared_ptr<Fetch> ahead_;
  std::shared_ptr<Lease> lease_;
  Time idle_since_ = Time::never();  // never: the caller waits for a piece
  Timer idle_timer_{&check_idle, this};
};

}  // namespace cairn::object
