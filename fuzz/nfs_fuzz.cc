// A client's bytes, split into pieces of any size: they make the same calls, and no call's arguments are read beyond
// their end. The first byte chooses the size of the pieces.
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "base/assert.h"
#include "gateway/nfs/handle.h"
#include "gateway/nfs/record_reader.h"
#include "gateway/nfs/v3/acl.h"
#include "gateway/nfs/v3/arguments.h"
#include "gateway/nfs/v3/wire.h"
#include "gateway/nfs/v4/attributes.h"
#include "gateway/nfs/v4/state/back_channel.h"
#include "mem/arena.h"
#include "reactor/testing/test_loop.h"

namespace {

using namespace cairn;

struct Memory {
  TestLoop loop;
  Registry registry;
  mem::Arena arena = *mem::Arena::create(4 << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
};

Task<void> send_bytes(Stream* stream, std::span<const std::byte> bytes) {
  if (!bytes.empty()) (void)co_await stream->send_all(bytes, {});
  stream->shutdown_send();
}

// An ACL that is accepted reads back as one that sets the same.
void check_acl(std::string_view bytes) {
  XdrReader reader(bytes);
  const auto aces = file::read_aces(reader);
  if (!aces) return;
  const auto acls = file::posix_acls_of(*aces, true);
  if (!acls) return;
  const auto again = file::posix_acls_of(file::aces_of(*acls, true), true);
  ASSERT(again.has_value() && again->bytes() == acls->bytes());
}

void read_compound(std::string_view bytes, bool data_apart) {
  const auto compound = nfs::v4::read_compound(bytes, data_apart);
  if (!compound) return;
  ASSERT(compound->operations.size() <= nfs::v4::kMaxOperations);
  for (const nfs::v4::Operation& operation : compound->operations) {
    if (const auto* change = std::get_if<nfs::v4::args::SetAttributes>(&operation.arguments))
      (void)nfs::v4::read_changes(change->attributes, compound->minor_version);
  }
}

Task<Result<void>> read_calls(nfs::RecordReader& reader, std::string& seen) {
  for (;;) {
    CO_TRY(nfs::RecordReader::Next next, co_await reader.next({}));
    if (next.head.empty()) co_return Result<void>{};
    ASSERT(next.head.size() <= nfs::kMaxCallBytes && next.data_bytes <= nfs::kMaxTransferBytes);
    std::string data(next.data_bytes, '\0');
    if (!data.empty()) {
      CO_TRY(const mem::BufChain chain, co_await reader.data(next.head, {}));
      chain.copy_metadata_to(std::as_writable_bytes(std::span(data)));
    }
    seen.append(next.head).append("|").append(data).append("|");
    if (const auto reply = nfs::read_reply(next.head); reply && reply->results)
      (void)nfs::v4::read_callback_result(*reply->results);
    XdrReader xdr(next.head);
    const auto head = nfs::read_call_head(xdr);
    if (!head) continue;
    ASSERT(nfs::v3::reply_bytes_of(*head, xdr.rest()) <= nfs::kMaxTransferBytes);
    (void)nfs::v3::read_acl_arguments(head->procedure, xdr.rest());
    if (head->version == nfs::kVersion4) read_compound(xdr.rest(), !data.empty());
    if (const auto arguments = nfs::v3::read_arguments(head->procedure, xdr.rest()))
      (void)nfs::Handle::parse(arguments->handle);
  }
}

Task<std::string> calls_of(Memory* memory, std::span<const std::byte> bytes, size_t piece) {
  const auto [client, server] = make_pipe(memory->loop, piece);
  Scope sender(memory->loop);
  sender.spawn(&send_bytes, client.get(), bytes);
  Semaphore joins(memory->loop, 1);
  nfs::RecordReader reader(memory->loop, *server, memory->pool, joins);
  std::string seen;
  (void)co_await read_calls(reader, seen);
  server->close();
  co_await sender.join();
  co_return seen;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static Memory memory;
  if (size == 0) return 0;
  check_acl({reinterpret_cast<const char*>(data), size});
  const auto bytes = std::as_bytes(std::span(data + 1, size - 1));
  ASSERT(memory.loop.run(&calls_of, &memory, bytes, size) ==
         memory.loop.run(&calls_of, &memory, bytes, size_t{1} + data[0]));
  return 0;
}
