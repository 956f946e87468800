// iscsi_bare_host: an iSCSI initiator that costs what `cairn-bench nvme` does: all commands that are due leave by one
// system call, all answers come by one. libiscsi (peers/iscsi_load_main.cc) makes two to four for each, so that a fast
// target mostly waits for it. Prints the same (peers/peer.h).
//
//   iscsi_bare_host PORT IQN LUN read|write SIZE DEPTH SECONDS SPAN_BYTES
//
// For targets on loopback that ask for no secret, blocks of 512 bytes, and data that fit one PDU: SIZE is at most 8192.
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gateway/iscsi/pdu.h"
#include "peers/peer.h"
#include "reactor/tcp_setup.h"

namespace {

using namespace cairn;
using namespace cairn::iscsi;

constexpr uint32_t kBlock = 512;
constexpr uint32_t kMostBytes = 8192;

void expect(bool good, const char* what) {
  if (good) return;
  fprintf(stderr, "iscsi_bare_host: %s\n", what);
  exit(1);
}

class Session {
 public:
  Session(uint16_t port, const std::string& target) : socket_(socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
    expect(connect(socket_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0, "can't connect");
    set_up_tcp(socket_);
    std::string text = "InitiatorName=iqn.2026-12.io.cairn:bare\nSessionType=Normal\nTargetName=" + target +
                       "\nHeaderDigest=None\nDataDigest=None\nImmediateData=Yes\n";
    std::ranges::replace(text, '\n', '\0');
    constexpr uint8_t kOperationalToFullFeature = 0x87;
    // A target that has keys of its own to offer takes another turn.
    for (uint8_t flags = 0; flags != kOperationalToFullFeature; text.clear()) {
      add(LoginPdu{.opcode = static_cast<uint8_t>(Opcode::login) | kImmediate,
                   .flags = kOperationalToFullFeature,
                   .isid = uint64_t{0x80} << 40,
                   .exp_stat_sn = exp_stat_sn_},
          text);
      const auto answer = as<LoginResponsePdu>(next());
      expect(answer.status_class == 0, "the login was refused");
      flags = answer.flags;
    }
  }

  void command(ScsiCommandPdu pdu, std::string_view data = {}) {
    if (sn_less(max_cmd_sn_, cmd_sn_)) return deferred_.push_back({pdu, data});
    pdu.opcode = static_cast<uint8_t>(Opcode::scsi_command);
    pdu.flags |= kFinal;
    pdu.cmd_sn = cmd_sn_++;
    pdu.exp_stat_sn = exp_stat_sn_;
    add(pdu, data);
  }

  // The next answer, whose data are passed by. Sends what was added once there is no other answer to look at.
  AnswerPdu next() {
    while (end_ - begin_ < kHeaderBytes || end_ - begin_ < whole(front())) exchange();
    const AnswerPdu answer = front();
    begin_ += whole(answer);
    if (as<Header>(answer).kind() != Opcode::nop_in) exp_stat_sn_ = answer.stat_sn + 1;
    max_cmd_sn_ = answer.max_cmd_sn;
    for (const auto& [pdu, data] : std::exchange(deferred_, {})) command(pdu, data);
    return answer;
  }

 private:
  static size_t whole(const AnswerPdu& pdu) { return kHeaderBytes + pdu.data_bytes + padding_of(pdu.data_bytes); }
  AnswerPdu front() const {
    AnswerPdu pdu;
    std::memcpy(&pdu, input_.data() + begin_, sizeof pdu);
    return pdu;
  }

  void add(auto pdu, std::string_view data) {
    pdu.data_bytes = static_cast<uint32_t>(data.size());
    output_.append(reinterpret_cast<const char*>(&pdu), sizeof pdu).append(data).append(padding_of(data.size()), '\0');
  }

  void exchange() {
    for (std::string_view left = output_; !left.empty();) {
      const ssize_t n = send(socket_, left.data(), left.size(), MSG_NOSIGNAL);
      expect(n > 0, "can't send");
      left.remove_prefix(static_cast<size_t>(n));
    }
    output_.clear();
    if (begin_ > 0) std::memmove(input_.data(), input_.data() + begin_, end_ - begin_);
    end_ -= std::exchange(begin_, 0);
    const ssize_t n = recv(socket_, input_.data() + end_, input_.size() - end_, MSG_DONTWAIT);
    expect(n > 0 || (n < 0 && errno == EAGAIN), "the target has ended the session");
    if (n > 0) end_ += static_cast<size_t>(n);
  }

  const int socket_;
  std::string output_;
  struct Deferred {
    ScsiCommandPdu pdu;
    std::string_view data;
  };
  std::vector<Deferred> deferred_;  // until the command window opens
  std::vector<char> input_ = std::vector<char>(256 << 10);
  size_t begin_ = 0;
  size_t end_ = 0;
  uint32_t cmd_sn_ = 0;
  uint32_t max_cmd_sn_ = 0;
  uint32_t exp_stat_sn_ = 0;
};

// READ (16) or WRITE (16).
std::array<uint8_t, 16> cdb_of(bool writes, uint64_t first, uint32_t blocks) {
  struct Cdb {
    uint8_t opcode, flags;
    Be64 first;
    Be32 blocks;
    uint8_t group, control;
  };
  return std::bit_cast<std::array<uint8_t, 16>>(Cdb{writes ? uint8_t{0x8a} : uint8_t{0x88}, 0, first, blocks, 0, 0});
}

bool is_good(const AnswerPdu& answer, bool writes, uint32_t size) {
  const auto kind = as<Header>(answer).kind();
  if (kind == Opcode::data_in) return !writes && answer.data_bytes == size && as<DataInPdu>(answer).status == 0;
  const auto response = as<ScsiResponsePdu>(answer);
  return kind == Opcode::scsi_response && response.response == 0 && response.status == 0 && response.residual == 0;
}

}  // namespace

int main(int argc, char** argv) {
  expect(argc == 9, "usage: iscsi_bare_host PORT IQN LUN read|write SIZE DEPTH SECONDS SPAN_BYTES");
  const uint64_t lun = std::strtoul(argv[3], nullptr, 10) << 48;
  const bool writes = std::string_view(argv[4]) == "write";
  const auto size = static_cast<uint32_t>(std::atoi(argv[5]));
  expect(size > 0 && size % kBlock == 0 && size <= kMostBytes, "SIZE is whole blocks, and at most 8192");
  std::vector<double> began(std::strtoul(argv[6], nullptr, 10));
  const double seconds = std::atof(argv[7]);
  const uint64_t places = std::strtoul(argv[8], nullptr, 10) / size;
  const std::string data(writes ? size : 0, 'Z');

  Session session(static_cast<uint16_t>(std::atoi(argv[1])), argv[2]);
  // TEST UNIT READY takes the unit attention that a new session finds.
  session.command({.lun = lun});
  (void)session.next();

  std::mt19937_64 random(std::random_device{}());
  const auto submit = [&](uint32_t tag) {
    began[tag] = peer::now();
    constexpr uint8_t kSimple = 1;
    session.command({.flags = static_cast<uint8_t>(kSimple | (writes ? ScsiCommandPdu::kWrite : ScsiCommandPdu::kRead)),
                     .lun = lun,
                     .task_tag = tag,
                     .expected_bytes = size,
                     .cdb = cdb_of(writes, random() % places * (size / kBlock), size / kBlock)},
                    data);
  };
  peer::Outcome outcome;
  for (uint32_t tag = 0; tag < began.size(); ++tag) submit(tag);
  for (size_t running = began.size(); running > 0;) {
    const AnswerPdu answer = session.next();
    if (as<Header>(answer).kind() == Opcode::nop_in) continue;
    expect(is_good(answer, writes, size) && answer.task_tag < began.size(), "a command has failed");
    if (as<Header>(answer).kind() == Opcode::data_in && (answer.flags & DataInPdu::kStatus) == 0) continue;
    const double now = peer::now();
    outcome.latencies_s.push_back(now - began[answer.task_tag]);
    if (now - outcome.start < seconds) {
      submit(answer.task_tag);
    } else {
      --running;
    }
  }
  outcome.print();
  return 0;
}
