#include "gateway/iscsi/task_set.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::iscsi {
namespace {

constexpr Duration kPingPollInterval = milliseconds(20);
// Far below the time that a host takes to fail over.
constexpr Duration kHangupCheckAge = milliseconds(50);

CommandClass class_of(const scsi::Command* command) {
  if (command == nullptr) return CommandClass::other;
  if (command->modifies) return CommandClass::write;
  return command->handler == &scsi::read ? CommandClass::read : CommandClass::other;
}

// What the initiator has room for, and what the command really moves.
struct Residual {
  uint8_t flags = 0;
  uint32_t count = 0;
};
Residual residual_of(uint64_t expected, uint64_t moved) {
  if (moved > expected) return {ScsiResponsePdu::kOverflow, static_cast<uint32_t>(moved - expected)};
  if (moved < expected) return {ScsiResponsePdu::kUnderflow, static_cast<uint32_t>(expected - moved)};
  return {};
}

// What a command takes of the volume's limits; none: it doesn't touch the medium.
std::optional<uint64_t> medium_bytes(const scsi::Admission& admission, const scsi::Cdb& cdb, uint32_t block_bytes) {
  if (admission.command == nullptr) return std::nullopt;
  if (admission.command->handler == &scsi::read) return uint64_t{scsi::extent_of(cdb).blocks} * block_bytes;
  return admission.command->modifies ? std::optional(admission.data_out_bytes) : std::nullopt;
}

bool uses_medium(const scsi::Command* command) {
  return command != nullptr && (command->access == scsi::Access::reads || command->access == scsi::Access::writes);
}

bool is_write(const scsi::Command* command) { return command != nullptr && command->modifies; }

bool is_immediate(const ScsiCommandPdu& pdu) { return (pdu.opcode & kImmediate) != 0; }

}  // namespace

TaskSet::TaskSet(const Context& context)
    : context_(context),
      most_memory_(std::max(context.pool.total_bytes() / 8, mem::kPage)),
      memory_(context.loop, most_memory_),
      changed_(context.loop) {}

TaskSet::~TaskSet() { ASSERT(tasks_.empty()); }

Result<TaskSet::Place> TaskSet::begin(const ScsiCommandPdu& pdu, PduReader& reader) {
  if (tasks_.contains(pdu.task_tag)) return Error(Errc::protocol_error, "the task tag is already in use");
  auto owned = std::make_unique<Entry>(pdu, context_.loop);
  Entry& task = *owned;
  task.lun = scsi::decode_lun(pdu.lun);
  auto volume = task.lun ? context_.nexus.volume(*task.lun) : nullptr;
  if (volume != nullptr) task.volume = volume->info().id;
  const uint32_t announced = (pdu.flags & ScsiCommandPdu::kWrite) != 0 ? pdu.expected_bytes.get() : 0;
  task.admission = scsi::admit(context_.nexus, task.lun, {pdu.cdb}, announced);
  const bool admitted = task.admission.command != nullptr;
  if (volume != nullptr) {
    const auto bytes = medium_bytes(task.admission, {pdu.cdb}, volume->info().block_bytes);
    if (bytes && !volume->try_turn(*bytes)) task.awaited = std::move(volume);
  }
  TRY(task.transfer, Transfer::begin(context_.agreed, pdu, admitted ? task.admission.data_out_bytes : 0));
  tasks_.emplace(pdu.task_tag, std::move(owned));
  context_.metrics.in_flight.add(1);
  if (!admitted || task.transfer.only_on_demand() || task.transfer.needed() == 0) return Place{};
  if (!take_memory(task, reader)) {
    // The window bounds the staged data, and immediate commands are outside it.
    if (is_immediate(pdu)) {
      refuse_for_memory(task);
      return Place{};
    }
    task.data = mem::alloc_on_heap(task.transfer.max_unsolicited());
    task.staged = true;
  }
  return place_for(task, 0, pdu.data_bytes);
}

// Waits for the command's memory, and moves the staged data there.
Task<Result<void>> TaskSet::unstage(Entry& task) {
  if (task.transfer.expects_data()) CO_TRY(co_await wait_for_data(task));
  task.data_there.reset();
  task.staged = false;
  mem::BufChain staged = std::exchange(task.data, {});
  if (task.transfer.complete()) {
    CO_TRY(co_await wait_for_share(task, staged.size(), task.cancel));
    // No R2T will show that the host has not failed over. The first check keeps a dead host's data out of the pool.
    CO_TRY(co_await wait_for_initiator(task.cancel));
    CO_TRY(task.data, co_await mem::copy_to_pool(context_.pool, std::move(staged), task.cancel));
    co_return co_await wait_for_initiator(task.cancel);
  }
  CO_TRY(co_await wait_for_room(task, task.cancel));
  if (const uint32_t bytes = task.transfer.received(); bytes > 0) {
    mem::copy_payload(context_.pool.copied(), task.data.slice(0, bytes), staged.slices().front().bytes().first(bytes));
  }
  co_return Result<void>{};
}

Task<Result<void>> TaskSet::wait_for_initiator(CancelToken token) {
  return poll_until(context_.loop, {kPingPollInterval}, Time::never(), token,
                    [this] { return !context_.ping_if_silent(); });
}

bool TaskSet::try_share(Entry& task, uint64_t bytes) {
  if (!memory_.try_take(share_for(bytes))) return false;
  task.granted = share_for(bytes);
  return true;
}

Task<Result<void>> TaskSet::wait_for_share(Entry& task, uint64_t bytes, CancelToken token) {
  CO_TRY(co_await memory_.take(share_for(bytes), token));
  task.granted = share_for(bytes);
  co_return Result<void>{};
}

Task<Result<void>> TaskSet::wait_for_room(Entry& task, CancelToken token) {
  CO_TRY(co_await wait_for_share(task, task.transfer.room(), token));
  CO_TRY(auto grant, co_await context_.client_memory.take(task.transfer.room(), token));
  if (grant.in_pool()) {
    CO_TRY(task.data, co_await context_.pool.alloc_chain(task.transfer.room(), mem::Purpose::client, token));
  } else {
    task.data = mem::alloc_on_heap(task.transfer.room());
  }
  task.grant = std::move(grant);
  co_return Result<void>{};
}

void TaskSet::refuse_for_memory(Entry& task) {
  task.admission = {.refusal = scsi::Status::task_set_full};
  task.transfer.need_nothing();
  task.awaited = nullptr;  // it takes nothing of the volume's limits, and is answered at once
  context_.metrics.refused_for_memory.add();
}

// All or nothing, and without waiting.
bool TaskSet::take_memory(Entry& task, PduReader& reader) {
  const size_t room = task.transfer.room();
  if (!try_share(task, room)) return false;
  mem::ClientMemory::Grant grant = context_.client_memory.try_in_pool(room);
  if (!grant) {
    task.data = mem::alloc_on_heap(room);
    return true;
  }
  mem::BufChain memory;
  // All of the command's data come with it, perhaps to where they belong.
  if (room > 0 && room == task.pdu.data_bytes) {
    if (auto ready = reader.take_expected()) memory.append(*std::move(ready));
  }
  size_t largest = mem::kMaxBlock;
  while (memory.size() < room) {
    auto block = context_.pool.try_alloc(std::min(room - memory.size(), largest));
    if (block) {
      memory.append(*std::move(block));
    } else if (largest == mem::kPage) {
      memory_.give(std::exchange(task.granted, 0));
      return false;
    } else {
      largest /= 4;
    }
  }
  task.data = std::move(memory);
  task.grant = std::move(grant);
  return true;
}

TaskSet::Place TaskSet::place_for(Entry& task, uint32_t offset, uint32_t bytes) const {
  if (task.data.empty()) return {};
  return task.data.slice(offset, bytes);
}

void TaskSet::start(const ScsiCommandPdu& pdu) {
  const auto at = tasks_.find(pdu.task_tag);
  if (at == tasks_.end()) return;
  at->second->started = true;
  at->second->transfer.take_immediate(pdu.data_bytes);
  context_.scope.spawn(&TaskSet::run, this, at->second.get());
}

Result<TaskSet::Place> TaskSet::begin(const DataOutPdu& pdu) {
  const auto at = tasks_.find(pdu.task_tag);
  // Of a task that was aborted: what is on its way still comes, and may end early (RFC 7143 section 11.5.1).
  if (at == tasks_.end() || at->second->aborted) {
    context_.metrics.ignored.add();
    return Place{};
  }
  Entry& task = *at->second;
  TRY(task.transfer.check(pdu));
  if (task.transfer.broken()) return Place{};
  return place_for(task, pdu.offset, pdu.data_bytes);
}

void TaskSet::finish(const DataOutPdu& pdu) {
  const auto at = tasks_.find(pdu.task_tag);
  if (at == tasks_.end() || at->second->aborted) return;
  Entry& task = *at->second;
  task.transfer.take(pdu);
  if (task.grant || task.transfer.needed() == 0) ask_for_data(task);
  if (task.staged ? !task.transfer.expects_data() : task.transfer.complete()) task.data_there.set();
}

void TaskSet::ask_for_data(Entry& task) {
  while (const auto burst = task.transfer.ask(next_tag_)) {
    next_tag_ = next_tag_ + 1 == kNoTag ? 0 : next_tag_ + 1;
    context_.output.add(ReadyToTransferPdu{.opcode = static_cast<uint8_t>(Opcode::ready_to_transfer),
                                           .flags = kFinal,
                                           .lun = task.pdu.lun,
                                           .task_tag = task.pdu.task_tag,
                                           .target_tag = burst->tag,
                                           .r2t_sn = burst->sequence,
                                           .offset = burst->begin,
                                           .length = burst->end - burst->begin},
                        Output::Number::shown);
  }
}

Task<Result<void>> TaskSet::gather(Entry& task) {
  if (task.transfer.needed() > 0 && task.data.empty()) {
    CO_TRY(co_await wait_for_room(task, task.cancel));
  } else if (task.transfer.needed() > 0 && !task.grant) {
    CO_TRY(task.grant, co_await context_.client_memory.take(task.transfer.room(), task.cancel));
  }
  ask_for_data(task);
  co_return co_await wait_for_data(task);
}

Task<Result<void>> TaskSet::wait_for_data(Entry& task) {
  Deadline deadline(context_.loop, context_.loop.now() + context_.data_time, task.cancel);
  const auto there = co_await task.data_there.wait(deadline.token());
  if (there.code() == Errc::timed_out) context_.stalled.cancel(Errc::timed_out);
  co_return there;
}

Task<scsi::Reply> TaskSet::perform(Entry& task) {
  if (task.awaited != nullptr) {
    const auto bytes = medium_bytes(task.admission, {task.pdu.cdb}, task.awaited->info().block_bytes);
    CO_TRY(co_await task.awaited->wait_for_turn(bytes.value_or(0), task.cancel));
  }
  if (task.staged) CO_TRY(co_await unstage(task));
  if (!task.transfer.complete()) CO_TRY(co_await gather(task));
  if (mem::is_on_heap(task.data)) {
    CO_TRY(task.data, co_await mem::copy_to_pool(context_.pool, std::move(task.data), task.cancel));
  }
  task.grant = {};
  // The connection does not notice a disconnect while it waits to send or for an abort.
  if (context_.loop.now() - task.began >= kHangupCheckAge && context_.end_if_hung_up()) task.aborted = true;
  if (task.aborted) co_return scsi::Status::task_aborted;
  if (task.expired) co_return scsi::Status::busy;
  if (task.transfer.broken()) co_return scsi::kProtocolCrcError;
  if (task.admission.command == nullptr) co_return std::move(task.admission.refusal);
  mem::BufChain data =
      task.data.size() > task.transfer.needed() ? task.data.slice(0, task.transfer.needed()) : std::move(task.data);
  task.data.clear();
  const scsi::Command& command = *task.admission.command;
  scsi::Call call{.nexus = context_.nexus,
                  .lun = task.lun.value_or(UINT32_MAX),
                  .volume = task.lun ? context_.nexus.volume(*task.lun) : nullptr,
                  .cdb = {task.pdu.cdb},
                  .data_out = std::move(data),
                  .pool = context_.pool,
                  // The volume gives up no change that it has begun: see above.
                  .context = {.cancel = task.cancel}};
  // The unit may have gone while its data came, and another volume may have its number now.
  const Id128 volume = call.volume == nullptr ? Id128{} : call.volume->info().id;
  if (volume != task.volume) co_return scsi::kNoLogicalUnit;
  if (command.handler == &scsi::read) {
    const uint64_t bytes = uint64_t{scsi::extent_of(call.cdb).blocks} * call.volume->info().block_bytes;
    if (!try_share(task, bytes)) CO_TRY(co_await wait_for_share(task, bytes, task.cancel));
    task.grant = context_.client_memory.try_in_pool(bytes);
    if (!task.grant) {
      CO_TRY(task.grant, co_await context_.client_memory.take(bytes, task.cancel));
    }
  }
  if (call.volume != nullptr && !context_.nexus.has(*call.volume)) co_return scsi::kNoLogicalUnit;
  // Another host may have taken the unit while this waited.
  if (call.volume != nullptr && !scsi::may_use(context_.nexus, *call.volume, command.access)) {
    co_return scsi::Status::reservation_conflict;
  }
  task.executing = true;
  scsi::Reply reply = co_await command.handler(call);
  // Not all initiators retry after ABORTED COMMAND. A compare-and-write keeps that status, as it is not idempotent.
  if (reply.sense == scsi::kTimedOut && is_write(&command) && command.handler != &scsi::compare_and_write)
    co_return scsi::Status::busy;
  // A long command stops for either reason between its steps.
  if (reply.status == scsi::Status::reservation_conflict && call.volume != nullptr && !context_.nexus.has(*call.volume))
    co_return scsi::kNoLogicalUnit;
  co_return reply;
}

Task<void> TaskSet::run(Entry* task) {
  scsi::Reply reply = co_await perform(*task);
  // Before the answer, which tells the initiator that it may send another.
  if (!is_immediate(task->pdu)) context_.window.end();
  if (!task->aborted) answer(*task, std::move(reply));
  remove(*task);
}

void TaskSet::remove(const Entry& task) {
  if (task.granted > 0) memory_.give(task.granted);
  context_.metrics.in_flight.add(-1);
  tasks_.erase(task.pdu.task_tag);
  changed_.set();
}

void TaskSet::answer(Entry& task, scsi::Reply reply) {
  const bool good = reply.status == scsi::Status::good;
  context_.metrics.answered(class_of(task.admission.command), good, context_.loop.now() - task.began);
  const uint64_t expected = task.pdu.expected_bytes;
  const bool reads = (task.pdu.flags & ScsiCommandPdu::kRead) != 0;
  const uint64_t size = reply.parameters.size() + reply.data.size();
  const uint64_t moved = size > 0 ? size : task.admission.data_out_bytes;
  const Residual residual = residual_of(expected, moved);
  const auto sent = static_cast<uint32_t>(reads && good ? std::min(size, expected) : 0);
  if (sent > 0) {
    if (!reply.data.empty() && !task.grant.in_pool()) reply.data = mem::copy_to_heap(context_.pool, reply.data);
    send_data(task, reply, sent, residual.flags, residual.count);
    return;
  }
  std::vector<uint8_t> sense;
  if (reply.status == scsi::Status::check_condition) {
    const auto bytes = scsi::encode(reply.sense);
    sense = {0, static_cast<uint8_t>(bytes.size())};
    sense.insert(sense.end(), bytes.begin(), bytes.end());
  }
  context_.output.add(ScsiResponsePdu{.opcode = static_cast<uint8_t>(Opcode::scsi_response),
                                      .flags = static_cast<uint8_t>(kFinal | residual.flags),
                                      .status = static_cast<uint8_t>(reply.status),
                                      .task_tag = task.pdu.task_tag,
                                      .residual = residual.count},
                      Output::Number::own, std::move(sense));
}

// The last PDU brings the status along.
void TaskSet::send_data(Entry& task, const scsi::Reply& reply, uint32_t bytes, uint8_t residual_flags,
                        uint32_t residual) {
  const SessionParameters& agreed = context_.agreed;
  uint32_t data_sn = 0;
  for (uint32_t offset = 0; offset < bytes;) {
    const uint32_t to_burst_end = agreed.max_burst - offset % agreed.max_burst;
    const uint32_t n = std::min({bytes - offset, agreed.max_segment, to_burst_end});
    const bool last = offset + n == bytes;
    DataInPdu pdu{.opcode = static_cast<uint8_t>(Opcode::data_in),
                  .flags = static_cast<uint8_t>(last || n == to_burst_end ? kFinal : 0),
                  .lun = task.pdu.lun,
                  .task_tag = task.pdu.task_tag,
                  .target_tag = kNoTag,
                  .data_sn = data_sn++,
                  .offset = offset};
    if (last) {
      pdu.flags |= DataInPdu::kStatus | residual_flags;
      pdu.residual = residual;
    }
    const auto number = last ? Output::Number::own : Output::Number::none;
    if (!reply.data.empty()) {
      Output::Grant grant;
      if (last) grant = {.owner = &memory_, .units = std::exchange(task.granted, 0), .memory = std::move(task.grant)};
      context_.output.add(pdu, number, reply.data.slice(offset, n), std::move(grant));
    } else {
      const auto from = reply.parameters.begin() + offset;
      context_.output.add(pdu, number, std::vector(from, from + n));
    }
    offset += n;
  }
}

bool TaskSet::matches(const Entry& task, const Which& which) {
  return (!which.tag || *which.tag == task.pdu.task_tag) && (!which.lun || which.lun == task.lun) &&
         (!which.medium || (*which.medium == task.volume && uses_medium(task.admission.command)));
}

void TaskSet::call_off(const Which& which) {
  for (auto& [tag, task] : tasks_) {
    if (!matches(*task, which)) continue;
    task->aborted = true;
    task->cancel.cancel();
  }
}

bool TaskSet::has_writes() const {
  return std::ranges::any_of(
      tasks_, [](const auto& entry) { return !entry.second->aborted && is_write(entry.second->admission.command); });
}

void TaskSet::expire_writes() {
  for (auto& [tag, task] : tasks_) {
    if (!is_write(task->admission.command)) continue;
    task->expired = true;
    // The others may still expect data, which must arrive before the response (RFC 7143 section 11.4.2).
    if (task->executing) task->cancel.cancel(Errc::timed_out);
  }
}

Task<void> TaskSet::abort(Which which) {
  call_off(which);
  // Those whose own PDU isn't complete have done nothing yet, and won't.
  const auto is_left = [&](const auto& entry) {
    return entry.second->aborted && entry.second->started && matches(*entry.second, which);
  };
  while (std::ranges::any_of(tasks_, is_left)) {
    changed_.reset();
    (void)co_await changed_.wait();
  }
}

Task<void> TaskSet::end() {
  std::erase_if(tasks_, [&](const auto& entry) {
    if (!entry.second->started) context_.metrics.in_flight.add(-1);
    return !entry.second->started;
  });
  co_await abort({});
}

}  // namespace cairn::iscsi
