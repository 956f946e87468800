#include "cluster/recovery/journal_marks.h"

#include "cluster/messages.pb.h"
#include "control/sealed_message.h"

namespace cairn::cluster {
namespace {

constexpr uint8_t kMarksSeal = 0x78;
constexpr uint8_t kMarksVersion = 1;
constexpr std::string_view kMarksName = "journal marks";

using MarkList = google::protobuf::RepeatedPtrField<proto::JournalMark>;

void encode_marks(const MarksByDevice& marks, MarkList& list) {
  for (const auto& [device, mark] : marks) {
    proto::JournalMark& out = *list.Add();
    out.set_device(control::id_bytes(device));
    out.set_run(mark.run);
    out.set_position(mark.position);
  }
}

Result<MarksByDevice> decode_marks(const MarkList& list) {
  MarksByDevice marks;
  for (const proto::JournalMark& mark : list) {
    TRY(const Id128 device, control::parse_id(mark.device(), kMarksName));
    marks[device] = {.run = mark.run(), .position = mark.position()};
  }
  return marks;
}

}  // namespace

std::string JournalMarks::encode() const {
  proto::JournalMarks message;
  message.set_node(control::id_bytes(node));
  message.set_epoch(epoch);
  message.set_recovery_epoch(recovery_epoch);
  encode_marks(own, *message.mutable_own());
  encode_marks(witnessed, *message.mutable_witnessed());
  encode_marks(voted_from, *message.mutable_voted_from());
  for (const Id128& device : rolled_back) message.add_rolled_back(control::id_bytes(device));
  for (const Id128& witness : unheard) message.add_unheard(control::id_bytes(witness));
  return control::seal_message(kMarksSeal, kMarksVersion, message);
}

Result<JournalMarks> JournalMarks::decode(std::string_view bytes) {
  TRY(const auto message, control::unseal_message<proto::JournalMarks>(kMarksSeal, kMarksVersion, kMarksName, bytes));
  JournalMarks marks{.epoch = message.epoch(), .recovery_epoch = message.recovery_epoch()};
  TRY(marks.node, control::parse_id(message.node(), kMarksName));
  TRY(marks.own, decode_marks(message.own()));
  TRY(marks.witnessed, decode_marks(message.witnessed()));
  TRY(marks.voted_from, decode_marks(message.voted_from()));
  for (const std::string& device : message.rolled_back()) {
    TRY(const Id128 id, control::parse_id(device, kMarksName));
    marks.rolled_back.insert(id);
  }
  for (const std::string& witness : message.unheard()) {
    TRY(const Id128 id, control::parse_id(witness, kMarksName));
    marks.unheard.insert(id);
  }
  return marks;
}

}  // namespace cairn::cluster
