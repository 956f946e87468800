#include "object/data/verified_sources.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "erasure/stripes.h"
#include "object/cipher.h"
#include "object/losses/suspect_chunks.h"
#include "object/placement/coded_data.h"
#include "object/placement/source_check.h"
#include "object/records/layout.h"

namespace cairn::object {
namespace {

constexpr Duration kVerifyingReadTimeout = seconds(30);
constexpr Duration kSourceProbeTimeout = seconds(5);
// For each stage of the search that grows with the number of mismatched stripes.
constexpr size_t kMostReadingsPerStage = 256;

struct MismatchedStripe {
  engine::ChunkId id;
  erasure::Positions recorded = 0;
  erasure::Positions present = 0;
  std::vector<Id128> devices{};  // by position

  // The positions that share a device with `positions` of `other`.
  erasure::Positions on_devices_of(const MismatchedStripe& other, erasure::Positions positions) const {
    erasure::Positions shared = 0;
    for (; positions != 0; positions &= positions - 1) {
      for (uint32_t position = 0; position < devices.size(); ++position) {
        if (devices[position] == other.devices[std::countr_zero(positions)]) shared |= erasure::position_bit(position);
      }
    }
    return shared;
  }
};

// The try_ functions return true when the search has ended.
class SourceSearch {
 public:
  SourceSearch(Core& core, TaggedRun run, erasure::StripeRun stripes, CallContext context)
      : core_(core), run_(std::move(run)), stripes_(stripes), context_(context) {}

  Task<Result<VerifiedSources>> find(engine::ChunkId wanted) {
    for (uint32_t number = 0; number < stripes_.count(); ++number) {
      const engine::ChunkId id = stripes_.at(number).id;
      const erasure::Positions recorded = core_.stripes->suspects().in_stripe(id);
      if (core_.stripes->suspects().may_mismatch(id) || id == wanted)
        mismatched_.push_back({.id = id, .recorded = recorded});
    }
    ASSERT(!mismatched_.empty());
    if (co_await try_choice(Choice(mismatched_.size()))) co_return outcome_;
    for (MismatchedStripe& stripe : mismatched_) CO_TRY(co_await probe(&stripe));
    for (erasure::Positions omitted = 0; omitted < erasure::all_positions(stripes_.code); ++omitted) {
      if (std::cmp_less_equal(std::popcount(omitted), stripes_.code.parity)) omissions_.push_back(omitted);
    }
    std::ranges::sort(omissions_, {}, [](erasure::Positions one) { return std::pair(std::popcount(one), one); });
    if (co_await try_devices_of(&mismatched_.front(), SIZE_MAX)) co_return outcome_;
    if (co_await try_positions()) co_return outcome_;
    const size_t limit = tried_.size() + kMostReadingsPerStage;
    for (size_t i = 1; i < mismatched_.size(); ++i) {
      if (co_await try_devices_of(&mismatched_[i], limit)) co_return outcome_;
    }
    (void)co_await try_combinations();
    co_return outcome_;
  }

 private:
  // The sources of each mismatched stripe.
  using Choice = std::vector<erasure::Positions>;

  client::CallContext call(Duration timeout) const {
    return {.deadline = std::min(context_.deadline, core_.loop.now() + timeout), .cancel = context_.cancel};
  }

  Task<Result<void>> probe(MismatchedStripe* stripe) {
    erasure::FragmentClient& client = core_.stripes->fragments();
    for (uint32_t position = 0; position < stripes_.code.width(); ++position) {
      const engine::ChunkId fragment = control::fragment_of(stripe->id, position);
      const erasure::Holder owner = erasure::owner_of(client.map(), client.map().group_of_chunk(fragment));
      stripe->devices.push_back(owner.place.device);
      if (unavailable_.contains(owner.group)) continue;
      Errc code = Errc::unavailable;
      if (!client.fails_probes(owner) || erasure::source_of(client.map(), owner.group))
        code = (co_await client.read(fragment, {}, erasure::Use::client, call(kSourceProbeTimeout))).code();
      if (code == Errc::ok) {
        stripe->present |= erasure::position_bit(position);
      } else if (!is_data_loss(code)) {
        unavailable_.insert(owner.group);
        outcome_ = Error(Errc::unavailable, "it has a parity mismatch, and some of its fragments are unavailable");
      }
    }
    if (std::cmp_less(std::popcount(stripe->present), stripes_.code.data)) co_return outcome_.error();
    co_return Result<void>();
  }

  // Returns k positions, which include omitted ones only if too few others are present.
  erasure::Positions sources_without(const MismatchedStripe& stripe, erasure::Positions omitted) const {
    erasure::Positions sources = 0;
    for (const erasure::Positions avoided : {omitted | stripe.recorded, omitted, erasure::Positions{0}}) {
      for (uint32_t position = 0; position < stripes_.code.width(); ++position) {
        if (std::cmp_less(std::popcount(sources), stripes_.code.data))
          sources |= stripe.present & ~avoided & erasure::position_bit(position);
      }
    }
    return sources;
  }

  // Omits up to m fragments of `anchor`, and their devices in the other stripes, until `limit` choices have been tried.
  Task<bool> try_devices_of(const MismatchedStripe* anchor, size_t limit) {
    for (const erasure::Positions omitted : omissions_) {
      if (tried_.size() >= limit) break;
      Choice choice(mismatched_.size());
      std::ranges::transform(mismatched_, choice.begin(), [&](const MismatchedStripe& stripe) {
        return sources_without(stripe, &stripe == anchor ? omitted : stripe.on_devices_of(*anchor, omitted));
      });
      if (co_await try_choice(std::move(choice))) co_return true;
    }
    co_return false;
  }

  // A faulty writer can corrupt the same position of each stripe.
  Task<bool> try_positions() {
    for (uint32_t position = 0; position < stripes_.code.width(); ++position) {
      Choice choice(mismatched_.size());
      std::ranges::transform(mismatched_, choice.begin(), [&](const MismatchedStripe& stripe) {
        const bool is_disputed = core_.stripes->suspects().is_disputed(stripe.id);
        return is_disputed ? sources_without(stripe, erasure::position_bit(position)) : 0;
      });
      if (co_await try_choice(std::move(choice))) co_return true;
    }
    co_return false;
  }

  // Wrong fragments may have nothing in common, for example after their device was drained.
  Task<bool> try_combinations() {
    std::vector<erasure::Positions> largest = omissions_;
    std::erase_if(largest,
                  [&](erasure::Positions one) { return std::cmp_less(std::popcount(one), stripes_.code.parity); });
    for (size_t number = 0; number < kMostReadingsPerStage; ++number) {
      Choice choice(mismatched_.size());
      for (size_t i = 0, digits = number; i < choice.size(); ++i, digits /= largest.size())
        choice[i] = sources_without(mismatched_[i], largest[digits % largest.size()]);
      if (co_await try_choice(std::move(choice))) co_return true;
    }
    co_return false;
  }

  Task<bool> try_choice(Choice choice) {
    if (const Result<void> resumed = co_await core_.yield(context_.cancel); !resumed) {
      outcome_ = resumed.error();
      co_return true;
    }
    if (!tried_.insert(choice).second) co_return false;
    VerifiedSources sources;
    for (size_t i = 0; i < choice.size(); ++i) sources.emplace(mismatched_[i].id, choice[i]);
    const Result<void> verified = co_await verify(&sources);
    if (verified) {
      outcome_ = std::move(sources);
      co_return true;
    }
    if (is_data_loss(verified.code())) co_return has_other_stripe_failed_;
    outcome_ = verified.error();
    // Each of these may have taken a timeout.
    co_return has_other_stripe_failed_ || ++failed_readings_ > stripes_.code.width();
  }

  Task<Result<mem::BufChain>> read(erasure::Stripe stripe, engine::Extent range, const VerifiedSources* sources) {
    const auto chosen = sources->find(stripe.id);
    if (chosen != sources->end() && chosen->second != 0)
      co_return co_await core_.stripes->read_from(stripe, range, chosen->second, call(kVerifyingReadTimeout));
    Result<mem::BufChain> bytes = co_await core_.stripes->read(stripe, range, call(kVerifyingReadTimeout));
    has_other_stripe_failed_ = !bytes && chosen == sources->end();
    co_return bytes;
  }

  Task<Result<void>> verify(const VerifiedSources* sources) {
    SourceCheck check;
    check.begin_run(run_.data, run_.etag);
    if (!check.is_hashing()) co_return Result<void>();
    std::optional<Cipher> cipher;
    if (!run_.key.empty()) cipher.emplace(run_.key);
    for (uint64_t offset = 0; offset < run_.data.size;) {
      const erasure::Stripe stripe = stripes_.at(static_cast<uint32_t>(offset / stripes_.stripe_bytes()));
      engine::Extent range{.offset = static_cast<uint32_t>(offset % stripes_.stripe_bytes())};
      range.length = std::min(kPieceBytes, stripe.bytes - range.offset);
      range.length = core_.stripes->read_length(stripe, range);
      CO_TRY(mem::BufChain bytes, co_await read(stripe, range, sources));
      if (cipher) {
        CO_TRY(const mem::BufChain plain, co_await cipher->apply(core_.pool, core_.client, run_.data.cipher_id(),
                                                                 offset, std::move(bytes), context_.cancel));
        check.add(plain);
      } else {
        check.add(bytes);
      }
      offset += range.length;
      CO_TRY(co_await core_.yield(context_.cancel));
    }
    co_return check.end_run();
  }

  Core& core_;
  const TaggedRun run_;
  const erasure::StripeRun stripes_;
  const CallContext context_;
  std::vector<MismatchedStripe> mismatched_;
  std::vector<erasure::Positions> omissions_;  // all sets of up to m positions, smallest first
  std::set<engine::GroupId> unavailable_;
  std::set<Choice> tried_;
  uint32_t failed_readings_ = 0;
  bool has_other_stripe_failed_ = false;  // no choice can help then
  Result<VerifiedSources> outcome_ =
      Error(Errc::corrupt, "it has a parity mismatch, and does not match its ETag; upload it again");
};

}  // namespace

Task<Result<VerifiedSources>> find_verified_sources(Core* core, TaggedRun run, engine::ChunkId stripe,
                                                    CallContext context) {
  CO_TRY(const erasure::StripeRun stripes, stripes_of(*core, run.data));
  SourceSearch search(*core, std::move(run), stripes, context);
  co_return co_await search.find(stripe);
}

}  // namespace cairn::object
