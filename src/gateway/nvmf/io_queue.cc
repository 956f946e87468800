#include "gateway/nvmf/io_queue.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "gateway/nvmf/server.h"
#include "gateway/nvmf/wire_bytes.h"
#include "mem/heap_chain.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::nvmf {
namespace {

using block::Range;
using block::Volume;

constexpr uint32_t kDeallocate = 1U << 25;     // DEAC of Write Zeroes
constexpr uint32_t kVerifyStep = 1024 * 1024;  // read at once
constexpr Duration kStalledCommand = seconds(5);
constexpr Duration kOverdueHostPoll = milliseconds(20);

struct DsmRange {
  Le32 attributes;
  Le32 blocks;
  Le64 first;
};
static_assert(sizeof(DsmRange) == 16);
constexpr uint32_t kMaxDsmRanges = 256;

// Mostly so, for small writes, and then there is nothing to fetch.
bool came_along(const Request& request, uint32_t length) {
  const SglDescriptor& sgl = request.command.data;
  return request.payload.size() == length && sgl.length == length && sgl.type == SglDescriptor::in_capsule &&
         sgl.address == 0 && !request.damaged;
}

}  // namespace

const IoQueue::Handler IoQueue::kHandlers[] = {
    {Nvm::read, &IoQueue::read},
    {Nvm::write, &IoQueue::write},
    {Nvm::flush, &IoQueue::flush},
    {Nvm::write_zeroes, &IoQueue::write_zeroes},
    {Nvm::dataset_management, &IoQueue::manage_dataset},
    {Nvm::compare, &IoQueue::compare},
    {Nvm::verify, &IoQueue::verify},
    {Nvm::reservation_register, &IoQueue::reservation_register},
    {Nvm::reservation_acquire, &IoQueue::reservation_acquire},
    {Nvm::reservation_release, &IoQueue::reservation_release},
    {Nvm::reservation_report, &IoQueue::reservation_report},
    {Nvm::near_stripes, &IoQueue::near_stripes},
    {Admin::fabrics, &IoQueue::disconnect},
};

IoQueue::IoQueue(Server& server, Identity identity, std::shared_ptr<QueueCounts> counts, HostMemory& host)
    : server_(server),
      identity_(std::move(identity)),
      registrant_(identity_.host.registrant()),
      counts_(std::move(counts)),
      host_(host),
      expiry_(server.context_.loop, *counts_, host.serving()),
      known_(identity_.known),
      comparing_(server.context_.loop, 1) {
  server_.context_.exports.add(*this);
  targets_changed();
}

IoQueue::~IoQueue() {
  server_.context_.exports.remove(*this);
  server_.leave(identity_.controller_id, identity_.queue_id, identity_.connection);
}

void IoQueue::targets_changed() {
  const auto& targets = server_.context_.exports.targets();
  const auto found = targets.find(identity_.target);
  // The controller ends this queue too, but later if it is on another reactor.
  shut_out_ |= target_ != nullptr &&
               (found == targets.end() || !found->second->keeps(identity_.host.nqn, identity_.from, *target_));
  target_ = shut_out_ || found == targets.end() ? nullptr : known_.visible_part(found->second);
  if (target_ != nullptr && identity_.host_identifies) unverified_ = target_->new_members;
}

Time IoQueue::now() const { return server_.context_.loop.now(); }

Landing IoQueue::landing(const Command& command) const {
  return command.opcode == Nvm::write && command.fuse() == Fuse::none ? Landing::pool : Landing::heap;
}

Task<Answer> IoQueue::execute(Request request) {
  const Fuse fuse = request.preempted ? Fuse::none : request.command.fuse();
  if (fused_first_) {
    Request first = *std::exchange(fused_first_, std::nullopt);
    if (fuse == Fuse::second) return compare_and_write(std::move(first), std::move(request));
    host_.answer(answer_to(first.command, status::missing_fused));
  }
  if (request.preempted) return refuse(std::move(request), status::preempted);
  if (fuse == Fuse::first) {
    fused_first_ = std::move(request);
    return refuse({}, status::unanswered);  // until its second comes
  }
  if (fuse != Fuse::none) return refuse(std::move(request), status::missing_fused);
  const auto* at = std::ranges::find(kHandlers, request.command.opcode, &Handler::opcode);
  if (at == std::end(kHandlers)) return refuse(std::move(request), status::invalid_opcode);
  if (affinity_.wants_sample(now())) sample_affinity(request.command);
  return (this->*at->run)(std::move(request));
}

Task<Answer> IoQueue::refuse(Request request, Status status) { co_return answer_to(request.command, status); }

IoQueue::Place IoQueue::find_volume(const Command& command, Access access) const {
  if (target_ == nullptr) return {.status = status::invalid_namespace};
  const auto at = target_->volumes.find(command.nsid);
  if (at == target_->volumes.end()) return {.status = status::invalid_namespace};
  if (const auto member = unverified_.find(command.nsid); member != unverified_.end()) {
    if (!member->second->informed.contains(identity_.host.nqn)) return {.status = status::invalid_namespace};
    unverified_.erase(member);
  }
  if (!server_.context_.exports.paths().serves(server_.options_.gateway)) return {.status = status::inaccessible};
  const block::ReservationState& reservations = at->second->reservations();
  if (reservations.type != block::ReservationType::none) {
    if ((access == Access::read && !reservations.may_read(registrant_)) ||
        (access == Access::write && !reservations.may_write(registrant_))) {
      return {.status = status::reservation_conflict};
    }
  }
  if (access == Access::write && at->second->info().read_only) return {.status = status::write_protected};
  return {.volume = at->second, .preemptions = preemptions_};
}

IoQueue::Place IoQueue::find_blocks(const Command& command, Access access) const {
  Place place = find_volume(command, access);
  if (!place.status.ok()) return place;
  const block::VolumeInfo& info = place.volume->info();
  const uint64_t first = command.first_block();
  const uint64_t blocks = command.blocks();
  if (first > info.blocks() || blocks > info.blocks() - first) {
    place.status = status::beyond_end;
  } else {
    place.range = {first * info.block_bytes, blocks * info.block_bytes};
  }
  return place;
}

IoQueue::Place IoQueue::find_again(const Place& before, const Command& command, Access access) const {
  if (was_preempted(before)) return {.status = status::preempted};
  // Not all commands are about one run of blocks.
  Place place = before.range.length == 0 ? find_volume(command, access) : find_blocks(command, access);
  if (place.status.ok() && (place.volume->info().id != before.volume->info().id || place.range != before.range)) {
    place.status = status::invalid_namespace;
  }
  return place;
}

Task<void> IoQueue::wait_for_turn(Place& place, uint64_t bytes, const Command& command, Access access) const {
  Abortable waiting(host_.abortables(), command.cid, host_.listening());
  if (!co_await place.volume->wait_for_turn(bytes, waiting.token())) place.status = status::unanswered;
  if (waiting.aborted()) place.status = status::aborted;
  if (place.status.ok()) place = find_again(place, command, access);
}

Task<void> IoQueue::wait_for_host(Place& place, const Command& command) const {
  Abortable waiting(host_.abortables(), command.cid, host_.listening());
  const auto may_go_on = [&] { return !place.status.ok() || !expiry_.host_is_overdue(); };
  if (!co_await poll_until(server_.context_.loop, {kOverdueHostPoll}, Time::never(), waiting.token(), may_go_on))
    place.status = status::unanswered;
  if (waiting.aborted()) place.status = status::aborted;
  if (place.status.ok()) place = find_again(place, command, Access::write);
}

Task<Status> IoQueue::fetch(Request& request, uint32_t length, Landing landing) {
  Abortable waiting(host_.abortables(), request.command.cid, host_.listening());
  request.cancel = waiting.token();
  const Status fetched = co_await host_.fetch(request, length, landing);
  request.cancel = {};
  co_return waiting.aborted() ? status::aborted : fetched;
}

Answer IoQueue::done(const Command& command, CommandKind kind, Time begun, const Place& place, Status status) {
  if (status == status::unanswered) return answer_to(command, status);
  // Another gateway may reach the data. Linux tries one only after an ANA status; any other costs the I/O in the end.
  if (status == status::interrupted && now() - begun >= kStalledCommand &&
      server_.context_.exports.paths().gateways().size() > 1) {
    status = status::path_in_transition;
  }
  server_.metrics_->answered(kind, status.ok(), now() - begun);
  if (status.ok() && kind == CommandKind::read) {
    counts_->reads.add();
    counts_->bytes_read.add(place.range.length);
    server_.metrics_->bytes_read.add(place.range.length);
  } else if (status.ok() && kind == CommandKind::write) {
    counts_->writes.add();
    counts_->bytes_written.add(place.range.length);
    server_.metrics_->bytes_written.add(place.range.length);
  }
  return answer_to(command, status);
}

Task<Answer> IoQueue::read(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  Place place = find_blocks(command, Access::read);
  const auto end = [&](Status status) { return done(command, CommandKind::read, begun, place, status); };
  if (!place.status.ok()) co_return end(place.status);
  if (place.range.length > Volume::kMaxTransfer) co_return end(status::invalid_field);
  if (!host_.reaches(command.data)) co_return end(status::invalid_sgl_type);
  if (command.data.bytes() != place.range.length) co_return end(status::invalid_sgl_length);
  if (!place.volume->try_turn(place.range.length)) {
    co_await wait_for_turn(place, place.range.length, command, Access::read);
    if (!place.status.ok()) co_return end(place.status);
  }
  const auto length = static_cast<uint32_t>(place.range.length);
  Abortable reading(host_.abortables(), command.cid, host_.serving());
  if (!host_.try_take_room(length)) {
    if (!co_await host_.take_room(length, reading.token())) {
      co_return end(reading.aborted() ? status::aborted : status::unanswered);
    }
    place = find_again(place, command, Access::read);
    if (!place.status.ok()) {
      host_.give_room(length);
      co_return end(place.status);
    }
  }
  mem::ClientMemory* const memory = host_.client_memory();
  mem::ClientMemory::Grant grant = memory == nullptr ? mem::ClientMemory::Grant() : memory->try_in_pool(length);
  if (memory != nullptr && !grant) {
    auto taken = co_await memory->take(length, reading.token());
    place = find_again(place, command, Access::read);
    if (!taken) place.status = reading.aborted() ? status::aborted : status::unanswered;
    if (!place.status.ok()) {
      host_.give_room(length);
      co_return end(place.status);
    }
    grant = *std::move(taken);
  }
  auto data = co_await place.volume->read(place.range.offset, length, {.cancel = reading.token()});
  if (!data || reading.aborted()) {
    host_.give_room(length);
    co_return end(reading.aborted() ? status::aborted : status_of(data.code(), false));
  }
  ASSERT(data->size() == length);
  Answer answer = end(status::success);
  answer.payload = grant && !grant.in_pool() ? mem::copy_to_heap(server_.context_.pool, *data) : *std::move(data);
  answer.grant = std::move(grant);
  co_return answer;
}

Task<Answer> IoQueue::write(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  Place place = find_blocks(command, Access::write);
  const auto end = [&](Status status) { return done(command, CommandKind::write, begun, place, status); };
  if (!place.status.ok()) co_return end(place.status);
  if (place.range.length > Volume::kMaxTransfer) co_return end(status::invalid_field);
  if (!place.volume->try_turn(place.range.length)) {
    co_await wait_for_turn(place, place.range.length, command, Access::write);
    if (!place.status.ok()) co_return end(place.status);
  }
  const auto length = static_cast<uint32_t>(place.range.length);
  if (!came_along(request, length)) {
    const Status fetched = co_await fetch(request, length, Landing::pool);
    if (!fetched.ok()) co_return end(fetched);
    place = find_again(place, command, Access::write);
  }
  if (place.status.ok() && expiry_.host_is_overdue()) co_await wait_for_host(place, command);
  if (!place.status.ok()) co_return end(place.status);
  const WriteExpiry::Write change(expiry_);
  const auto written = co_await place.volume->write(place.range.offset, std::move(request.payload), change.context());
  co_return end(change.status_for(written.code()));
}

Task<Answer> IoQueue::compare(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  Place place = find_blocks(command, Access::read);
  const auto end = [&](Status status) { return done(command, CommandKind::other, begun, place, status); };
  if (!place.status.ok()) co_return end(place.status);
  if (place.range.length > Volume::kMaxTransfer) co_return end(status::invalid_field);
  if (!place.volume->try_turn(place.range.length)) {
    co_await wait_for_turn(place, place.range.length, command, Access::read);
    if (!place.status.ok()) co_return end(place.status);
  }
  Abortable reading(host_.abortables(), command.cid, host_.serving());
  if (!co_await comparing_.take(1, reading.token())) {
    co_return end(reading.aborted() ? status::aborted : status::unanswered);
  }
  const Turn turn(comparing_);
  const auto length = static_cast<uint32_t>(place.range.length);
  const Status fetched = co_await fetch(request, length, Landing::heap);
  if (!fetched.ok()) co_return end(fetched);
  place = find_again(place, command, Access::read);
  if (!place.status.ok()) co_return end(place.status);
  const auto data = co_await place.volume->read(place.range.offset, length, {.cancel = reading.token()});
  if (reading.aborted()) co_return end(status::aborted);
  if (!data) co_return end(status_of(data.code(), false));
  bool same = true;
  std::span<const std::byte> expected(request.bytes);
  data->for_each([&](std::span<const std::byte> piece) {
    same = same && std::ranges::equal(piece, expected.first(piece.size()));
    expected = expected.subspan(piece.size());
  });
  co_return end(same ? status::success : status::compare_failure);
}

Task<Answer> IoQueue::write_zeroes(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  Place place = find_blocks(command, Access::write);
  if (place.status.ok() && !place.volume->try_turn(0)) co_await wait_for_turn(place, 0, command, Access::write);
  if (place.status.ok() && expiry_.host_is_overdue()) co_await wait_for_host(place, command);
  if (!place.status.ok()) co_return done(command, CommandKind::zero, begun, place, place.status);
  const WriteExpiry::Write change(expiry_);
  const auto zeroed = (command.cdw12 & kDeallocate) != 0 ? co_await place.volume->discard(place.range, change.context())
                                                         : co_await place.volume->zero(place.range, change.context());
  co_return done(command, CommandKind::zero, begun, place, change.status_for(zeroed.code()));
}

Task<Answer> IoQueue::manage_dataset(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  Place place = find_volume(command, Access::write);
  const auto end = [&](Status status) { return done(command, CommandKind::zero, begun, place, status); };
  if (place.status.ok() && !place.volume->try_turn(0)) co_await wait_for_turn(place, 0, command, Access::write);
  if (!place.status.ok()) co_return end(place.status);
  const uint32_t count = (command.cdw10 & 0xff) + 1;
  // Linux always sends the whole table.
  if (command.data.bytes() < count * sizeof(DsmRange) || command.data.bytes() > kMaxDsmRanges * sizeof(DsmRange)) {
    co_return end(status::invalid_sgl_length);
  }
  const Status fetched = co_await fetch(request, command.data.bytes(), Landing::heap);
  if (!fetched.ok()) co_return end(fetched);
  // The other attributes are hints about what will be read and written.
  if ((command.cdw11 & 4) == 0) co_return end(status::success);
  const block::VolumeInfo info = place.volume->info();
  std::vector<DsmRange> ranges;
  ranges.reserve(count);
  for (size_t i = 0; i < count; ++i) ranges.push_back(read_at<DsmRange>(request.bytes, i * sizeof(DsmRange)));
  for (const DsmRange& range : ranges) {
    if (range.first > info.blocks() || range.blocks > info.blocks() - range.first) co_return end(status::beyond_end);
  }
  for (const DsmRange& range : ranges) {
    if (range.blocks == 0) continue;
    place = find_again(place, command, Access::write);
    if (place.status.ok() && expiry_.host_is_overdue()) co_await wait_for_host(place, command);
    if (!place.status.ok()) co_return end(place.status);
    const WriteExpiry::Write change(expiry_);
    const Range bytes{range.first * info.block_bytes, uint64_t{range.blocks} * info.block_bytes};
    const auto discarded = co_await place.volume->discard(bytes, change.context());
    if (!discarded) co_return end(change.status_for(discarded.code()));
  }
  co_return end(status::success);
}

Task<Answer> IoQueue::verify(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  Place place = find_blocks(command, Access::read);
  Status status = place.status;
  Abortable reading(host_.abortables(), command.cid, host_.serving());
  for (uint64_t at = place.range.offset; status.ok() && at < place.range.end(); at += kVerifyStep) {
    const auto step = static_cast<uint32_t>(std::min<uint64_t>(kVerifyStep, place.range.end() - at));
    place = find_again(place, command, Access::read);
    if (place.status.ok() && !place.volume->try_turn(step)) co_await wait_for_turn(place, step, command, Access::read);
    if (!place.status.ok()) co_return done(command, CommandKind::other, begun, place, place.status);
    status = status_of((co_await place.volume->read(at, step, {.cancel = reading.token()})).code(), false);
    if (reading.aborted()) status = status::aborted;
  }
  co_return done(command, CommandKind::other, begun, place, status);
}

Task<Answer> IoQueue::flush(Request request) {
  const Command& command = request.command;
  // What was answered is on stable storage already.
  const Place place = command.nsid == kAllNamespaces ? Place{} : find_volume(command, Access::none);
  co_return done(command, CommandKind::other, now(), place, place.status);
}

Task<Answer> IoQueue::near_stripes(Request request) {
  affinity_.pin();  // This host sends each command to the queue that is near its data.
  const Command& command = request.command;
  const Place place = find_blocks(command, Access::none);
  Status status = place.status;
  if (status.ok() && !host_.reaches(command.data)) status = status::invalid_sgl_type;
  if (status.ok() && command.data.bytes() != Nvm::kNearStripesBytes) status = status::invalid_sgl_length;
  Answer answer = done(command, CommandKind::other, now(), place, status);
  if (!status.ok()) co_return answer;
  answer.bytes.resize(Nvm::kNearStripesBytes);
  const uint64_t first = place.range.offset / Volume::kAtomicBoundary;
  for (size_t bit = 0; bit < 8 * answer.bytes.size(); ++bit) {
    const uint64_t offset = (first + bit) * Volume::kAtomicBoundary;
    if (offset >= place.volume->info().bytes) break;
    if (place.volume->is_near(offset)) answer.bytes[bit / 8] |= std::byte{1} << bit % 8;
  }
  co_return answer;
}

Task<Answer> IoQueue::disconnect(Request request) {
  const Command& command = request.command;
  if (command.fabrics_type() != Fabrics::disconnect) {
    co_return answer_to(command,
                        command.fabrics_type() == Fabrics::connect ? status::sequence_error : status::invalid_field);
  }
  if ((command.cdw10 & 0xffff) != 0) co_return answer_to(command, status::connect_incompatible);
  // Its answer is the last one (NVMe Base 2.0 section 6.4): the host may then repeat elsewhere what it has sent here.
  if (!co_await host_.drain()) co_return answer_to(command, status::unanswered);
  server_.leave(identity_.controller_id, identity_.queue_id, identity_.connection);
  co_return answer_to(command, status::success);
}

}  // namespace cairn::nvmf
