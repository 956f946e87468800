// A datagram for the lock manager, the status monitor or the port mapper, or a reply to one of their calls: nothing is
// read beyond its end, and a grant names the lock that was asked for.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "gateway/nfs/nlm/wire.h"
#include "gateway/nfs/port_mapper.h"

namespace {

using namespace cairn;
namespace nlm = nfs::nlm;

void check_lock(const nlm::Arguments& asked) {
  const auto granted = nlm::read_arguments(nlm::kTest, nlm::encode_grant(asked, asked.cookie));
  ASSERT(granted && granted->handle == asked.handle && granted->owner == asked.owner && granted->pid == asked.pid);
  ASSERT(granted->offset == asked.offset && granted->length == asked.length);
  const auto lock = asked.lock();
  if (!lock) return;
  ASSERT(lock->first <= lock->last);
  const auto result = nlm::read_pair(nlm::encode_result(asked, {nlm::Code::denied, *lock}));
  ASSERT(result && result->text == asked.cookie);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (const auto reply = nfs::read_reply(bytes); reply && reply->results)
    (void)nfs::port_of_universal_address(*reply->results);
  XdrReader reader(bytes);
  const auto head = nfs::read_call_head(reader);
  if (!head) return 0;
  nfs::RpcCall call{*head, std::string(reader.rest()), {}, Address::loopback(1), Address::loopback(2), 0, {}};
  nfs::serve_port_mapper(call, 2049);
  (void)nlm::read_pair(reader.rest());
  if (!nlm::has_lock_arguments(head->procedure)) return 0;
  if (const auto arguments = nlm::read_arguments(head->procedure, reader.rest())) check_lock(*arguments);
  return 0;
}
