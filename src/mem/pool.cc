#include "mem/pool.h"

#include <algorithm>
#include <utility>

#include "mem/heap_chain.h"
#include "mem/loaned_block.h"

namespace cairn::mem {
namespace {

// Waiters that time out and come back within this time continue their stall.
constexpr Duration kStallRetryGap = seconds(5);

Error too_large() { return Error(Errc::too_large, "the allocation is too large for the arena (raise memory.arena)"); }

// A reserve guarantees free bytes, but not contiguous ones. The fragments that keep a large block from forming may be
// held by work that depends on later waiters, such as the journal, so a waiter for such a block must not block them.
bool holds_up_others(const auto* waiter, Purpose purpose) {
  return purpose == Purpose::client || !waiter->shape.one_block || waiter->size <= kPage;
}

bool is_held_up(const auto& waiters, Purpose purpose) {
  return std::ranges::any_of(waiters, [purpose](const auto* waiter) { return holds_up_others(waiter, purpose); });
}

}  // namespace

void Buf::forget_sums() const {
  if (size_ == 0) return;
  PageSum* const first = block_->sums + offset_ / kPage;
  // What the first page has in front of these bytes stays as it is.
  if (first->bytes > offset_ % kPage) first->bytes = 0;
  PageSum* const last = block_->sums + (offset_ + size_ - 1) / kPage;
  for (PageSum* sum = first + 1; sum <= last; ++sum) sum->bytes = 0;
}

void Buf::release(Block* block) noexcept {
  if (block->pool == nullptr) [[unlikely]]
    return free_heap_block(block);
  Pool& pool = *block->pool;
  if (!pool.is_own(block) && !was_last(*static_cast<LoanedBlock*>(block))) return;
  if (pool.foreign_free_ != nullptr && !pool.owner_.is_current()) {
    pool.foreign_free_->send_home(block);
  } else {
    pool.free_block(block);
  }
}

Pool::Pool(Loop& loop, Registry& registry, std::span<std::byte> memory, size_t reserve_bytes, size_t request_bytes)
    : loop_(loop),
      memory_(memory),
      reserve_bytes_(reserve_bytes),
      request_bytes_(request_bytes),
      free_bytes_(memory.size()),
      owner_(ThreadId::current()),
      blocks_(new Block[memory.size() / kPage]),
      sums_(new PageSum[memory.size() / kPage]),
      free_class_(memory.size() / kPage, kNotFree),
      free_slot_(memory.size() / kPage, 0),
      copied_(registry.counter("mem_payload_bytes_copied_total", "Payload bytes copied in user space by Cairn")),
      free_gauge_(registry.gauge("mem_pool_free_bytes", "Arena bytes not in use")),
      waits_(registry.counter("mem_pool_waits_total", "Allocations that had to wait for memory")) {
  spare_.fill(kNoGroup);
  ASSERT(memory.size() % kMaxBlock == 0 && !memory.empty());
  ASSERT(reserve_bytes + request_bytes < memory.size());
  // Highest first, so that the lowest addresses are given out first.
  for (size_t page = memory.size() / kPage; page > 0;) {
    page -= kMaxBlock / kPage;
    push_free(kClassBytes.size() - 1, page);
  }
  free_gauge_.set(static_cast<int64_t>(free_bytes_));
}

Pool::~Pool() { ASSERT(free_bytes_ == memory_.size()); }

size_t Pool::class_of(size_t size) {
  ASSERT(size > 0 && size <= kMaxBlock);
  size_t index = 0;
  while (kClassBytes[index] < size) ++index;
  return index;
}

void Pool::push_free(size_t class_index, size_t page) {
  free_class_[page] = static_cast<uint8_t>(class_index);
  free_slot_[page] = static_cast<uint32_t>(free_[class_index].size());
  free_[class_index].push_back(static_cast<uint32_t>(page));
}

void Pool::remove_free(size_t class_index, size_t page) {
  auto& list = free_[class_index];
  const uint32_t slot = free_slot_[page];
  ASSERT(list[slot] == page);
  list[slot] = list.back();
  free_slot_[list[slot]] = slot;
  list.pop_back();
  free_class_[page] = kNotFree;
}

Block* Pool::take(size_t class_index) {
  size_t from = class_index;
  while (from < kClassBytes.size() && free_[from].empty()) ++from;
  if (from == kClassBytes.size()) return merge_spares(class_index) ? take(class_index) : nullptr;
  const size_t page = free_[from].back();
  remove_free(from, page);
  if (spare_[from] == first_sibling(from, page)) spare_[from] = kNoGroup;
  for (; from > class_index; --from) {
    const size_t part = kClassBytes[from - 1] / kPage;
    for (size_t i = 3; i > 0; --i) push_free(from - 1, page + i * part);
  }
  Block& block = blocks_[page];
  PageSum* const sums = sums_.get() + page;
  std::fill_n(sums, kClassBytes[class_index] / kPage, PageSum{});
  block = {memory_.data() + page * kPage, this, kClassBytes[class_index], 1, nullptr, sums};
  free_bytes_ -= block.size;
  free_gauge_.set(static_cast<int64_t>(free_bytes_));
  return &block;
}

void Pool::free_block(Block* block) noexcept {
  if (!is_own(block)) return end_loan(*static_cast<LoanedBlock*>(block));
  const size_t page = page_of(block);
  const size_t class_index = class_of(block->size);
  ASSERT(block->refs == 0 && free_class_[page] == kNotFree);
  free_bytes_ += block->size;
  free_gauge_.set(static_cast<int64_t>(free_bytes_));
  push_free(class_index, page);
  merge(class_index, page, Spare::keep);
  for (const auto& waiters : queues_) {
    if (!waiters.empty()) waiters.front()->woken.set();
  }
}

size_t Pool::first_sibling(size_t class_index, size_t page) {
  const size_t group = 4 * kClassBytes[class_index] / kPage;
  return page / group * group;
}

void Pool::merge(size_t class_index, size_t page, Spare spare) {
  for (; class_index + 1 < kClassBytes.size(); ++class_index) {
    const size_t part = kClassBytes[class_index] / kPage;
    const size_t first = first_sibling(class_index, page);
    for (size_t i = 0; i < 4; ++i) {
      if (free_class_[first + i * part] != class_index) return;
    }
    if (spare == Spare::keep && spare_[class_index] == kNoGroup) {
      spare_[class_index] = first;
      return;
    }
    for (size_t i = 0; i < 4; ++i) remove_free(class_index, first + i * part);
    push_free(class_index + 1, first);
    page = first;
  }
}

bool Pool::merge_spares(size_t class_index) {
  bool merged = false;
  for (size_t i = 0; i < class_index; ++i) {
    const size_t first = std::exchange(spare_[i], kNoGroup);
    if (first == kNoGroup) continue;
    merge(i, first, Spare::merge);
    merged = true;
  }
  return merged;
}

bool Pool::has_waiters() const {
  return std::ranges::any_of(queues_, [](const auto& waiters) { return !waiters.empty(); });
}

bool Pool::is_waited_for(size_t purpose) const {
  return !queues_[purpose].empty() || loop_.now() < stalls_[purpose].retry_expected_until;
}

Duration Pool::stalled_for() const {
  Duration longest{};
  for (size_t purpose = 0; purpose < kPurposes; ++purpose) {
    if (is_waited_for(purpose)) longest = std::max(longest, loop_.now() - stalls_[purpose].since);
  }
  return longest;
}

size_t Pool::kept_from(Purpose purpose) const {
  switch (purpose) {
    case Purpose::client:
      return reserve_bytes_ + request_bytes_;
    case Purpose::request:
      return reserve_bytes_;
    case Purpose::internal:
      break;
  }
  return 0;
}

// What must be free for `size` bytes.
size_t Pool::needed(size_t size, Shape shape) {
  if (shape.one_block) return kClassBytes[class_of(size)];
  return (size + kPage - 1) / kPage * kPage;
}

bool Pool::can_ever_give(size_t size, Purpose purpose, Shape shape) const {
  return size <= memory_.size() && needed(size, shape) <= memory_.size() - kept_from(purpose);
}

bool Pool::try_take(size_t size, Purpose purpose, Shape shape, BufChain& out) {
  const size_t keep = kept_from(purpose);
  if (free_bytes_ < needed(size, shape) + keep) return false;
  while (size > 0) {
    size_t class_index = class_of(std::min(size, shape.largest));
    Block* block = free_bytes_ - keep >= kClassBytes[class_index] ? take(class_index) : nullptr;
    if (block == nullptr && shape.one_block) return false;
    // There is room, but in smaller pieces, or not for a last block that would be half empty. Going down ends well:
    // whole pages were counted above, and every block but the last is full.
    while (block == nullptr) {
      ASSERT(class_index > 0);
      --class_index;
      if (free_bytes_ - keep >= kClassBytes[class_index]) block = take(class_index);
    }
    const size_t n = std::min<size_t>(size, block->size);
    out.append(Buf(block, 0, static_cast<uint32_t>(n)));
    size -= n;
  }
  return true;
}

// Caches give way, one by one and a little each time, until there is room.
bool Pool::try_take_reclaiming(size_t size, Purpose purpose, Shape shape, BufChain& out) {
  if (try_take(size, purpose, shape, out)) return true;
  for (size_t i = 0; i < reclaimers_.size(); ++i) {
    while (reclaimers_[i]->reclaim(size)) {
      if (try_take(size, purpose, shape, out)) return true;
    }
  }
  return false;
}

// All that fit, at once: at one for each round of the reactor, newcomers would keep the queue from ever ending.
void Pool::serve(Purpose purpose) {
  auto& waiters = queue(purpose);
  for (auto next = waiters.begin(); next != waiters.end();) {
    Waiter& waiter = **next;
    if (try_take_reclaiming(waiter.size, purpose, waiter.shape, waiter.out)) {
      stalls_[static_cast<size_t>(purpose)] = {.since = loop_.now()};
      waiter.woken.set();
      next = waiters.erase(next);
    } else if (holds_up_others(&waiter, purpose)) {
      return;
    } else {
      ++next;
    }
  }
}

Task<Result<void>> Pool::wait_and_take(size_t size, Purpose purpose, Shape shape, CancelToken token, BufChain& out) {
  ASSERT(size > 0 && out.empty());
  waits_.add();
  Waiter waiter{.size = size, .shape = shape, .out = out, .woken{loop_}};
  Stall& stall = stalls_[static_cast<size_t>(purpose)];
  if (!is_waited_for(static_cast<size_t>(purpose))) stall.since = loop_.now();
  const Time began = loop_.now();
  queue(purpose).push_back(&waiter);
  Result<void> waited;
  while (waited && out.empty()) {
    if (queue(purpose).front() == &waiter) serve(purpose);
    if (!out.empty()) break;
    waiter.woken.reset();
    waited = co_await waiter.woken.wait(token);
  }
  if (out.empty()) {
    std::erase(queue(purpose), &waiter);
    // Short waits with long gaps between them are no stall.
    stall.retry_expected_until = loop_.now() + std::min(kStallRetryGap, loop_.now() - began);
    serve(purpose);  // the next may need less
  }
  co_return waited;
}

Result<Buf> Pool::try_alloc(size_t size, Purpose purpose) {
  const size_t class_index = class_of(size);
  if (is_held_up(queue(purpose), purpose)) return Errc::busy;
  // Mostly there is a block, and nobody to ask for it.
  if (free_bytes_ >= kClassBytes[class_index] + kept_from(purpose)) {
    if (Block* block = take(class_index)) return Buf(block, 0, static_cast<uint32_t>(size));
  }
  BufChain chain;
  if (!try_take_reclaiming(size, purpose, {.one_block = true}, chain)) return Errc::busy;
  return chain.slices().front();
}

Task<Result<Buf>> Pool::alloc(size_t size, Purpose purpose, CancelToken token) {
  if (auto now = try_alloc(size, purpose)) co_return now;
  if (!can_ever_give(size, purpose, {.one_block = true})) co_return too_large();
  BufChain chain;
  CO_TRY(co_await wait_and_take(size, purpose, {.one_block = true}, token, chain));
  co_return chain.slices().front();
}

BufChain Pool::try_alloc_blocks(size_t size, size_t largest, Purpose purpose) {
  BufChain chain;
  const Shape shape{.largest = largest};
  if (size > 0 && can_ever_give(size, purpose, shape) && !is_held_up(queue(purpose), purpose)) {
    (void)try_take_reclaiming(size, purpose, shape, chain);
  }
  return chain;
}

Task<Result<BufChain>> Pool::alloc_blocks(size_t size, size_t largest, Purpose purpose, CancelToken token) {
  BufChain chain = try_alloc_blocks(size, largest, purpose);
  if (chain.size() == size) co_return chain;
  const Shape shape{.largest = largest};
  if (!can_ever_give(size, purpose, shape)) co_return too_large();
  CO_TRY(co_await wait_and_take(size, purpose, shape, token, chain));
  co_return chain;
}

}  // namespace cairn::mem
