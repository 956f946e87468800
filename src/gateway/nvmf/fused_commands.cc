// Compare and write as one: how VMware's hosts lock what they share.
#include <utility>

#include "gateway/nvmf/io_queue.h"
#include "gateway/nvmf/server.h"
#include "mem/copy.h"

namespace cairn::nvmf {
namespace {

using block::Volume;

bool match(const Command& first, const Command& second) {
  return first.opcode == Nvm::compare && second.opcode == Nvm::write && first.nsid == second.nsid &&
         first.first_block() == second.first_block() && first.blocks() == second.blocks();
}

bool crosses_boundary(block::Range range) {
  return range.offset / Volume::kAtomicBoundary != (range.end() - 1) / Volume::kAtomicBoundary;
}

}  // namespace

Task<Answer> IoQueue::compare_and_write(Request first, Request second) {
  const Time begun = now();
  const Command& command = first.command;
  Place place = find_blocks(command, Access::write);
  if (!match(command, second.command)) {
    place.status = status::invalid_field;
  } else if (place.status.ok() &&
             (place.range.length > server_.options_.limits.max_compare || crosses_boundary(place.range))) {
    place.status = status::atomic_unit_exceeded;
  }
  const Status status = place.status.ok() ? co_await swap(place, first, second) : place.status;
  if (status == status::unanswered) co_return answer_to(second.command, status);
  host_.answer(answer_to(command, status));
  co_return done(second.command, CommandKind::write, begun, place, status.ok() ? status : status::failed_fused);
}

Task<Status> IoQueue::swap(Place place, Request& first, Request& second) {
  const auto length = static_cast<uint32_t>(place.range.length);
  if (!place.volume->try_turn(length)) co_await wait_for_turn(place, length, first.command, Access::write);
  if (!place.status.ok()) co_return place.status;
  for (Request* request : {&first, &second}) {
    const Status fetched = co_await host_.fetch(*request, length, Landing::heap);
    if (!fetched.ok()) co_return fetched;
  }
  // Each part begins on a page.
  const size_t room = (length + mem::kPage - 1) / mem::kPage * mem::kPage;
  auto memory = co_await server_.context_.pool.alloc_chain(2 * room, mem::Purpose::client, host_.listening());
  if (!memory) co_return memory.code() == Errc::cancelled ? status::unanswered : status_of(memory.code(), true);
  mem::BufChain expected = memory->slice(0, length);
  mem::BufChain data = memory->slice(room, length);
  memory->clear();
  mem::copy_payload(server_.context_.pool.copied(), expected, std::as_bytes(std::span(first.bytes)));
  mem::copy_payload(server_.context_.pool.copied(), data, std::as_bytes(std::span(second.bytes)));
  place = find_again(place, first.command, Access::write);
  if (place.status.ok() && expiry_.host_is_overdue()) co_await wait_for_host(place, first.command);
  if (!place.status.ok()) co_return place.status;
  const WriteExpiry::Write change(expiry_);
  const auto written = co_await place.volume->compare_and_write(place.range.offset, std::move(expected),
                                                                std::move(data), change.context());
  co_return change.status_for(written.code());
}

}  // namespace cairn::nvmf
