#include "gateway/nfs/port_mapper.h"

#include <fmt/format.h>

#include "base/decimal.h"
#include "file/floating/address_store.h"

namespace cairn::nfs {

std::string universal_address(const Address& address) {
  return fmt::format("{}.{}.{}", file::host_text(address), address.port() >> 8, address.port() & 0xff);
}

uint16_t port_of_universal_address(std::string_view text) {
  uint32_t port = 0;
  for (const int shift : {0, 8}) {
    const size_t dot = text.rfind('.');
    if (dot == std::string_view::npos) return 0;
    const std::optional<uint8_t> byte = parse_decimal<uint8_t>(text.substr(dot + 1));
    if (!byte) return 0;
    port |= uint32_t{*byte} << shift;
    text = text.substr(0, dot);
  }
  return static_cast<uint16_t>(port);
}

void serve_port_mapper(RpcCall& call, uint16_t port) {
  const CallHead& head = call.head;
  if (head.version < kPortMapperVersion || head.version > kVersion4)
    return call.refuse_version(kPortMapperVersion, kVersion4);
  if (head.procedure != kLookUpProcedure)
    return call.accept(head.procedure == 0 ? Accept::success : Accept::no_procedure);
  XdrReader reader(call.arguments);
  const uint32_t program = reader.u32();
  (void)reader.u32();  // As with rpcbind, the program itself refuses a wrong version.
  const bool wants_port = head.version == kPortMapperVersion;
  const bool by_tcp = wants_port ? reader.u32() == IPPROTO_TCP : !reader.opaque(kMaxHeadBytes).starts_with("udp");
  if (!reader.ok()) return call.accept(Accept::garbage_arguments);
  const bool is_served = program == kLockProgram || program == kStatusProgram ||
                         (by_tcp && (program == kNfsProgram || program == kMountProgram));
  Address address = call.local;
  address.set_port(port);
  call.accept(Accept::success);
  if (wants_port) {
    call.reply.u32(is_served ? port : 0);
  } else {
    call.reply.opaque(is_served ? universal_address(address) : "");
  }
}

}  // namespace cairn::nfs
