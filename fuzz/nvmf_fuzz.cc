// A host that sends any bytes at any point, or well-formed commands of any content: the target answers or closes, and
// nothing is left behind.
//
// The first byte: bits 0 and 1: how far the host has come; 2: the rest is sent as it is; 3: the host has a secret, and
// begins with messages of authentication if it is connected; 4: so has the target.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/assert.h"
#include "base/log.h"
#include "gateway/nvmf/dhchap.h"
#include "gateway/nvmf/rdma/private_data.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace {

using namespace cairn;
using namespace cairn::nvmf;

using Bytes = TestHost::Bytes;

// Each step: what it is, then the parts of a command that vary, then its data.
struct Step {
  uint8_t kind;  // bits 0 and 1: fused; 2: data in the capsule; 3: an H2CData instead; 4 and 5: which type of SGL
  uint8_t opcode;
  uint8_t nsid;
  uint8_t data;  // in 64 bytes
  Le32 cdw[6];
};
static_assert(sizeof(Step) == 28);

Bytes script_of(const TestHost& host, std::span<const std::byte> input) {
  constexpr uint8_t sgl_types[] = {SglDescriptor::transport, SglDescriptor::in_capsule, 0x40, 0x5a};
  Bytes script;
  for (uint16_t id = 1; input.size() >= sizeof(Step) && script.size() < 500'000; ++id) {
    const auto step = read_at<Step>(input, 0);
    input = input.subspan(sizeof step);
    Bytes header;
    Bytes data(size_t{step.data} * 64, std::byte{step.opcode});
    if ((step.kind & 8) != 0) {
      // Of one of the first transfers, if the numbers are small.
      append(header, DataHeader{.common = {.type = PduType::h2c_data, .flags = PduFlags::last},
                                .cid = step.opcode,
                                .ttag = static_cast<uint16_t>(step.nsid % 4 | (step.nsid / 4) << 11),
                                .offset = step.cdw[0],
                                .length = static_cast<uint32_t>(data.size())});
    } else {
      Command command{
          .opcode = step.opcode, .flags = static_cast<uint8_t>(step.kind & 3), .cid = id, .nsid = step.nsid};
      command.cdw10 = step.cdw[0];
      command.cdw11 = step.cdw[1];
      command.cdw12 = step.cdw[2];
      command.cdw13 = step.cdw[3];
      command.cdw14 = step.cdw[4];
      command.data.type = sgl_types[step.kind >> 4 & 3];
      command.data.length = (step.kind & 4) != 0 ? static_cast<uint32_t>(data.size()) : step.cdw[5].get();
      if ((step.kind & 4) == 0) data.clear();
      append(header, CapsuleCmd{.common = {.type = PduType::capsule_cmd}, .command = command});
    }
    const Bytes pdu = host.pack(header, data);
    script.insert(script.end(), pdu.begin(), pdu.end());
  }
  return script;
}

constexpr const char* kSecret = "DHHC-1:00:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";

// Each message of authentication: this, then as many bytes if it is the host's.
struct Message {
  enum Kind : uint8_t { send, send_with_proof, receive, end };
  enum Flag : uint8_t {
    outside = 4,     // of the capsule
    with_value = 8,  // of Diffie-Hellman: room for ours, or the host's after its bytes
    odd_value = 16,  // the host's is its last byte over and over
    impatient = 32,  // the last message, and the helper isn't done with it until the host has left
  };
  uint8_t kind;
  uint8_t bytes;
};

// The host's exponent is 1: its value is 2, and the shared one is ours.
void put_value(Bytes& reply, const Bytes& challenge, bool odd) {
  const size_t bytes = read_at<Le16>(challenge, 10);
  if (reply.empty() || bytes == 0) return;
  const std::byte fill = odd ? reply.back() : std::byte{0};
  reply.resize(reply.size() + bytes, fill);
  if (!odd) reply.back() = std::byte{2};
}

// Where a reply has it. No fuzzer guesses an HMAC, and what follows a right one would never be tried.
void put_proof(Bytes& reply, const Bytes& challenge) {
  const auto hash = static_cast<SecretHash>(challenge[8]);
  const std::string host = TestHost::Options{}.nqn;
  const Bytes proof =
      Dhchap::respond({.hash = hash,
                       .key = DhchapKey::parse(kSecret)->transformed(host),
                       .challenge = std::span(challenge).subspan(16, digest_bytes(hash)),
                       .shared = std::span(challenge).subspan(16 + digest_bytes(hash), read_at<Le16>(challenge, 10)),
                       .sequence = read_at<Le32>(challenge, 12),
                       .transaction = read_at<Le16>(challenge, 4),
                       .who = "HostHost",
                       .first_nqn = host,
                       .second_nqn = Rig::kNqn});
  if (reply.size() >= 16 + proof.size()) std::ranges::copy(proof, reply.begin() + 16);
}

Command authentication(uint8_t type, size_t bytes) {
  return admin_command(Admin::fabrics, 0xe9010100, type, static_cast<uint32_t>(bytes));
}

// Takes its messages off `input`. Who hasn't proven anything by then is still kept out.
void authenticate(Rig& rig, TestHost& host, std::span<const std::byte>& input) {
  Bytes challenge;
  bool proven = false;
  for (int i = 0; i < 32 && input.size() >= sizeof(Message); ++i) {
    const auto message = read_at<Message>(input, 0);
    input = input.subspan(sizeof message);
    const int kind = message.kind % 4;
    if (kind == Message::end) break;
    if (kind == Message::receive) {
      const size_t room = size_t{message.bytes} + ((message.kind & Message::with_value) != 0 ? 1024 : 0);
      const Bytes answer = rig.call(host, authentication(Fabrics::authentication_receive, room), {.wanted = room}).data;
      if (answer.size() >= 2 && answer[0] == std::byte{1} && answer[1] == std::byte{1}) challenge = answer;
      continue;
    }
    const auto given = input.first(std::min<size_t>(message.bytes, input.size()));
    input = input.subspan(given.size());
    Bytes bytes(given.begin(), given.end());
    if (kind == Message::send_with_proof && !challenge.empty()) {
      put_proof(bytes, challenge);
      proven = true;
    }
    if ((message.kind & Message::with_value) != 0 && !challenge.empty()) {
      put_value(bytes, challenge, (message.kind & Message::odd_value) != 0);
    }
    if ((message.kind & Message::impatient) != 0) {
      rig.dh_helper.hold();
      (void)rig.run(&TestHost::post, &host, authentication(Fabrics::authentication_send, bytes.size()),
                    TestHost::Data{.out = bytes});
      return;
    }
    const bool in_capsule = (message.kind & Message::outside) == 0;
    ASSERT(!rig.call(host, authentication(Fabrics::authentication_send, bytes.size()),
                     {.out = bytes, .in_capsule = in_capsule})
                .lost);
  }
  const uint16_t answered = rig.call(host, property_get(0x1c)).status;
  ASSERT(proven || answered == status::authentication_required.code());
}

// As an honest host does, with SHA-256 and no group.
void prove(Rig& rig, TestHost& host) {
  const auto exchange = [&](const Bytes& message) {
    (void)rig.call(host, authentication(Fabrics::authentication_send, message.size()), {.out = message});
    return rig.call(host, authentication(Fabrics::authentication_receive, 128), {.wanted = 128}).data;
  };
  Bytes negotiate(72);
  negotiate[7] = negotiate[8] = negotiate[10] = negotiate[11] = negotiate[12] = std::byte{1};
  Bytes reply(16 + 2 * 32);
  reply[0] = std::byte{1};
  reply[1] = std::byte{2};
  reply[6] = std::byte{32};
  put_proof(reply, exchange(negotiate));
  (void)exchange(reply);
}

// The last of them has been told to authenticate, and hasn't begun.
Rig::Queues connect_unproven(Rig& rig, bool with_io) {
  const auto connect = [&rig](TestHost& host, uint16_t queue_id, uint16_t controller_id) {
    const auto reply = rig.run(&TestHost::connect, &host, std::string(Rig::kNqn), queue_id, controller_id);
    ASSERT(reply.status == 0 && !reply.lost);
    return static_cast<uint16_t>(reply.result);
  };
  Rig::Queues queues;
  queues.admin = rig.host();
  queues.controller_id = connect(*queues.admin, 0, kAnyController);
  if (!with_io) return queues;
  prove(rig, *queues.admin);
  ASSERT(rig.call(*queues.admin, property_set(0x14, 0x460001)).status == 0);
  queues.io = rig.host();
  connect(*queues.io, 1, queues.controller_id);
  return queues;
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* /*argc*/, char*** /*argv*/) {
  log::setup(log::Level::off, log::Format::text);  // or a line for each input
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  auto input = std::as_bytes(std::span(data + 1, size - 1));
  if (const auto queue = read_request(input, {}))
    ASSERT(queue->entries >= 2 && queue->entries <= Limits{}.queue_entries);
  Rig rig({}, 4 << 20, 64 << 10);
  {
    Rig::Queues queues;
    std::unique_ptr<TestHost> host;
    const unsigned stage = data[0] % 4;
    if (stage == 0) host = rig.host();
    if (stage == 1) {
      host = rig.host();
      ASSERT(rig.run(&TestHost::start, host.get()));
    }
    const bool has_secret = (data[0] & 8) != 0;
    if (has_secret) {
      rig.target.hosts = {
          {.name = TestHost::Options{}.nqn, .secret = kSecret, .target_secret = (data[0] & 16) != 0 ? kSecret : ""}};
      rig.exports.set(rig.target);
    }
    if (stage > 1) {
      queues = has_secret ? connect_unproven(rig, stage == 3) : rig.connect();
      host = std::move(stage == 2 ? queues.admin : queues.io);
      if (has_secret) authenticate(rig, *host, input);
    }
    const bool raw = data[0] / 4 % 2 == 1;
    Bytes script = raw ? Bytes(input.begin(), input.end()) : script_of(*host, input);
    if (!script.empty()) (void)rig.run(&TestHost::send, host.get(), std::move(script));
    for (int i = 0; i < 50; ++i) rig.loop.advance(microseconds(50));
    host->close();
    if (queues.admin) queues.admin->close();
  }
  rig.loop.advance(milliseconds(1));
  rig.dh_helper.release();
  for (int i = 0; i < 10'000 && rig.servers[0]->connections() > 0; ++i) rig.loop.advance(milliseconds(1));
  ASSERT(rig.servers[0]->connections() == 0 && rig.servers[0]->controllers() == 0);
  return 0;
}
