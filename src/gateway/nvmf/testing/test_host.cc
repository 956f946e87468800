#include "gateway/nvmf/testing/test_host.h"

#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "gateway/nvmf/tls_key.h"
#include "gateway/nvmf/wire_bytes.h"
#include "srpc/tls/secure_stream.h"

namespace cairn::nvmf {

template <typename Header>
Header TestHost::Pdu::as() const {
  return read_at<Header>(bytes, 0);
}
template CapsuleResp TestHost::Pdu::as() const;
template DataHeader TestHost::Pdu::as() const;
template TermReq TestHost::Pdu::as() const;
template IcResp TestHost::Pdu::as() const;

std::span<const std::byte> TestHost::Pdu::data() const {
  const auto header = read_at<DataHeader>(bytes, 0);
  return std::span(bytes).subspan(header.common.pdo, header.length);
}

TestHost::TestHost(std::unique_ptr<Stream> stream, Options options)
    : stream_(std::move(stream)), options_(std::move(options)) {}

TestHost::Bytes TestHost::pack(Bytes header, std::span<const std::byte> data) const {
  auto common = read_at<CommonHeader>(header, 0);
  const size_t before = header.size() + (options_.digests.header ? 4 : 0);
  common.hlen = static_cast<uint8_t>(header.size());
  common.pdo = static_cast<uint8_t>(data.empty() ? 0 : before);
  if (options_.digests.header) common.flags |= PduFlags::header_digest;
  const bool data_digest = options_.digests.data && !data.empty();
  if (data_digest) common.flags |= PduFlags::data_digest;
  common.plen = static_cast<uint32_t>(before + data.size() + (data_digest ? 4 : 0));
  Bytes packed = to_bytes(common);
  packed.insert(packed.end(), header.begin() + sizeof common, header.end());
  if (options_.digests.header) append(packed, Le32(crc32c(packed)));
  packed.insert(packed.end(), data.begin(), data.end());
  if (data_digest) append(packed, Le32(crc32c(data)));
  return packed;
}

namespace {

class OwnKey final : public srpc::tls::TlsKeys {
 public:
  OwnKey(TlsKey key, std::string host, std::string subsystem, uint8_t version)
      : key_(std::move(key)), host_(std::move(host)), subsystem_(std::move(subsystem)), version_(version) {}
  srpc::tls::PreSharedKey proving() const override {
    return key_.pre_shared({.version = version_, .host = host_, .subsystem = subsystem_});
  }
  std::string_view kind() const override { return "TLS key"; }

 private:
  const TlsKey key_;
  const std::string host_;
  const std::string subsystem_;
  const uint8_t version_;
};

}  // namespace

Task<bool> TestHost::secure(std::string key, std::string subsystem, uint8_t version) {
  tls_ = std::make_unique<Tls>();
  auto session =
      tls_->context.client(std::make_unique<OwnKey>(*TlsKey::parse(key), options_.nqn, std::move(subsystem), version));
  auto secure = std::make_unique<srpc::tls::SecureStream>(std::move(stream_), std::move(session));
  srpc::tls::SecureStream& by_tls = *secure;
  stream_ = std::move(secure);
  co_return (co_await by_tls.handshake({})).has_value();
}

Task<bool> TestHost::start() {
  IcReq request{.common = {.type = PduType::ic_req, .hlen = sizeof request, .plen = sizeof request}};
  request.alignment = options_.alignment;
  request.digests = static_cast<uint8_t>((options_.digests.header ? 1 : 0) | (options_.digests.data ? 2 : 0));
  if (!co_await send(to_bytes(request))) co_return false;
  const auto response = co_await next();
  started_ = response && response->type() == PduType::ic_resp;
  co_return started_;
}

Task<TestHost::Reply> TestHost::connect(std::string subsystem, uint16_t queue_id, uint16_t controller_id) {
  if (!started_ && !co_await start()) co_return Reply{.lost = true};
  ConnectData data;
  std::ranges::fill(data.host_id, options_.id);
  data.controller_id = controller_id;
  set_text(data.subsystem_nqn, subsystem, '\0');
  set_text(data.host_nqn, options_.nqn, '\0');
  Command command{.opcode = Admin::fabrics, .nsid = Fabrics::connect};
  command.cdw10 = uint32_t{queue_id} << 16;
  command.cdw11 = (options_.entries - 1) | (options_.flow_control ? 0U : 4U << 16);
  command.cdw12 = options_.keep_alive_ms;
  co_return co_await call(command, {.out = to_bytes(data)});
}

Task<TestHost::Reply> TestHost::connect_and_enable(std::string subsystem) {
  const Reply reply = co_await connect(std::move(subsystem));
  if (reply.status == 0 && !reply.lost) (void)co_await call(property_set(0x14, 0x460001));
  co_return reply;
}

Task<Result<void>> TestHost::send(Bytes bytes) { co_return co_await stream_->send_all(bytes, CancelToken{}); }

Task<uint16_t> TestHost::post(Command command, Data data) {
  command.cid = next_id_++;
  const bool in_capsule = !data.out.empty() && data.in_capsule;
  command.data.type = in_capsule ? SglDescriptor::in_capsule : SglDescriptor::transport;
  command.data.length = static_cast<uint32_t>(data.out.empty() ? data.wanted : data.out.size());
  const CapsuleCmd capsule{.common = {.type = PduType::capsule_cmd}, .command = command};
  (void)co_await send(
      pack(to_bytes(capsule), in_capsule ? std::span<const std::byte>(data.out) : std::span<std::byte>()));
  co_return command.cid;
}

Task<void> TestHost::answer(Pdu r2t, Bytes data) {
  const auto asked = r2t.as<DataHeader>();
  const DataHeader header{.common = {.type = PduType::h2c_data, .flags = PduFlags::last},
                          .cid = asked.cid,
                          .ttag = asked.ttag,
                          .offset = asked.offset,
                          .length = asked.length};
  (void)co_await send(pack(to_bytes(header), std::span(data).subspan(asked.offset, asked.length)));
}

Task<std::optional<TestHost::Pdu>> TestHost::next() {
  Pdu pdu;
  pdu.bytes.resize(sizeof(CommonHeader));
  if (!co_await stream_->recv_all(pdu.bytes, {})) co_return std::nullopt;
  const auto common = read_at<CommonHeader>(pdu.bytes, 0);
  pdu.bytes.resize(common.plen);
  const auto rest = std::span(pdu.bytes).subspan(sizeof common);
  if (!rest.empty() && !co_await stream_->recv_all(rest, {})) co_return std::nullopt;
  if ((common.flags & PduFlags::header_digest) != 0) {
    ASSERT(read_at<Le32>(pdu.bytes, common.hlen) == crc32c(std::span(pdu.bytes).first(common.hlen)));
  }
  if ((common.flags & PduFlags::data_digest) != 0) {
    ASSERT(read_at<Le32>(pdu.bytes, pdu.bytes.size() - 4) == crc32c(pdu.data()));
  }
  co_return pdu;
}

Task<TestHost::Reply> TestHost::call(Command command, Data data) {
  Reply reply;
  const Bytes out = data.out;
  const uint16_t id = co_await post(command, std::move(data));
  for (;;) {
    const auto pdu = co_await next();
    if (!pdu) {
      reply.lost = true;
      co_return reply;
    }
    switch (pdu->type()) {
      case PduType::r2t:
        co_await answer(*pdu, out);
        break;
      case PduType::c2h_data: {
        ASSERT(pdu->as<DataHeader>().cid == id);
        const auto part = pdu->data();
        reply.data.insert(reply.data.end(), part.begin(), part.end());
        if ((pdu->as<DataHeader>().common.flags & PduFlags::success) != 0) co_return reply;
        break;
      }
      case PduType::capsule_resp: {
        const auto completion = pdu->as<CapsuleResp>().completion;
        ASSERT(completion.cid == id);
        reply.status = completion.status >> 1 & 0x7ff;
        reply.result = completion.result;
        co_return reply;
      }
      default:
        reply.lost = true;
        co_return reply;
    }
  }
}

Command nvm_command(uint8_t opcode, uint32_t nsid, uint64_t first_block, uint32_t blocks) {
  Command command{.opcode = opcode, .nsid = nsid};
  command.cdw10 = static_cast<uint32_t>(first_block);
  command.cdw11 = static_cast<uint32_t>(first_block >> 32);
  command.cdw12 = blocks - 1;
  return command;
}

Command admin_command(uint8_t opcode, uint32_t cdw10, uint32_t nsid, uint32_t cdw11) {
  Command command{.opcode = opcode, .nsid = nsid};
  command.cdw10 = cdw10;
  command.cdw11 = cdw11;
  return command;
}

Command disconnect_command(uint16_t format) { return admin_command(Admin::fabrics, format, Fabrics::disconnect); }

Command property_get(uint32_t offset, bool eight_bytes) {
  return admin_command(Admin::fabrics, eight_bytes ? 1 : 0, Fabrics::property_get, offset);
}

Command property_set(uint32_t offset, uint32_t value) {
  Command command = admin_command(Admin::fabrics, 0, Fabrics::property_set, offset);
  command.cdw12 = value;
  return command;
}

}  // namespace cairn::nvmf
