// What a node reads of a cluster: join tokens, reports of other nodes, and maps, on which the planner then runs.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "base/base64.h"
#include "cluster/addresses/node_probe.h"
#include "cluster/health.h"
#include "cluster/join/token.h"
#include "cluster/recovery/journal_marks.h"
#include "cluster/rotation/rotation.h"
#include "control/sealed.h"
#include "reactor/host_name.h"
#include "replica/recovery/term_history.h"
#include "upgrade/migration.h"

namespace cairn::cluster {
namespace {

void check_map(const control::ClusterMap& map) {
  ASSERT(control::ClusterMap::decode(map.encode()).value() == map);
  Survey survey{.map = map};
  for (const control::NodeEntry& node : map.nodes)
    survey.nodes[node.id] = {.state = NodeState::up, .report = NodeReport{}};
  ASSERT(!health_of(survey).healthy);  // no group has a leader
}

void check_token(std::string_view text) {
  if (const auto token = JoinToken::parse(text)) ASSERT(JoinToken::parse(token->to_string()).has_value());
}

void check_recovery_records(std::string_view input) {
  if (const auto marks = JournalMarks::decode(control::seal(0x78, 1, input))) {
    ASSERT(JournalMarks::decode(marks->encode()).value() == *marks);
  }
  if (const auto identity = NodeIdentity::decode(control::seal(0x79, 1, input))) {
    ASSERT(NodeIdentity::decode(identity->encode())->node == identity->node);
  }
  std::string_view rest = input;
  if (const auto terms = replica::TermHistory::decode(rest)) ASSERT(terms->encode().append(rest) == input);
  if (const auto parts = HostAndPort::parse(input, 1))
    ASSERT(is_host_name(parts->host) != Address::parse(parts->host, 0).has_value());
}

// The seals' checksums would keep the fuzzer out, so it writes what is inside them.
void run(std::string_view input) {
  check_token(input);
  check_recovery_records(input);
  if (const auto message = RotationMessage::decode(control::seal(0x7d, 1, input))) {
    ASSERT(RotationMessage::decode(message->encode())->encode() == message->encode());
  }
  const std::string token = control::seal(0x71, 1, input);
  check_token("cairn1_" + to_base64(std::as_bytes(std::span(token))));
  if (const auto report = NodeReport::decode(control::seal(0x70, 1, input))) {
    ASSERT(NodeReport::decode(report->encode()).value() == *report);
  }
  if (const auto read = upgrade::read_map(control::seal(1, 4, input))) check_map(read->map);
}

}  // namespace
}  // namespace cairn::cluster

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::cluster::run({reinterpret_cast<const char*>(data), size});
  return 0;
}
