// Nexus: what one initiator port has with one target (SAM-5: an I_T nexus; with iSCSI, a session): which logical units
// it sees, and the unit attentions that each of them has for it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "block/exports.h"
#include "block/known_volumes.h"
#include "gateway/iscsi/scsi/sense.h"

namespace cairn::scsi {

// Volume n is LUN n - 1.
constexpr uint32_t lun_of(uint32_t volume) { return volume - 1; }

// SAM-5 section 4.7: peripheral or flat addressing of one level; nullopt: no LUN that we could have.
std::optional<uint32_t> decode_lun(uint64_t field);
uint64_t encode_lun(uint32_t lun);

class Nexus {
 public:
  struct Names {
    std::string initiator_port{};  // "iqn.1993-08.org.debian:01:ab,i,0x00023d000001"
    uint16_t target_port = 1;      // the relative port identifier, and the number of its group
  };
  // `paths` outlives it.
  Nexus(Names names, std::shared_ptr<const block::Target> target, const block::Paths& paths);

  const Names& names() const { return names_; }
  const block::Target& target() const { return *target_; }
  std::vector<uint32_t> stale_numbers() const { return known_.stale_numbers(*target_); }
  void note_missing_unit(uint32_t lun) { known_.note_missing(lun + 1); }
  const block::Paths& paths() const { return paths_; }
  // As reservations know it.
  const std::string& registrant() const { return registrant_; }

  // Null: there is no such logical unit.
  std::shared_ptr<block::Volume> volume(uint32_t lun) const;
  // False once a volume that a command holds has been detached.
  bool has(const block::Volume& volume) const { return !detached_.contains(volume.info().id); }

  // The session continues an earlier one, so the initiator may still have disks that a rollback has removed.
  void note_resumed();
  bool is_resumed() const { return resumed_; }
  // The initiator has sent a standard INQUIRY, as it does before it adds a disk. After a refusal, that counts only
  // in a new session.
  void note_identified(uint32_t lun);
  // The unit is new, and the initiator uses it without having identified it.
  bool may_mean_other_volume(uint32_t lun);

  // The target as it is now. What has changed becomes a unit attention.
  void update(std::shared_ptr<const block::Target> target);

  // A unit gets an attention if this port has become its optimized one, or has ceased to be.
  void compare_paths();

  void attend(uint32_t lun, const Sense& attention);
  // The units that this volume is; all if none is named.
  void attend_volume(Id128 volume, const Sense& attention);
  std::optional<Sense> take_attention(uint32_t lun);

  // A command that uses other units than the one it was sent to: its token is also cancelled when others end our
  // commands for one of these volumes.
  class Use {
   public:
    Use(Nexus& nexus, std::vector<Id128> volumes, CancelToken command);
    Use(const Use&) = delete;
    Use& operator=(const Use&) = delete;
    ~Use() { std::erase(nexus_.uses_, this); }
    CancelToken token() { return ended_; }

   private:
    friend class Nexus;
    Nexus& nexus_;
    std::vector<Id128> volumes_;
    CancelSource ended_;
    CancelCallback with_command_;
  };
  void end_uses(Id128 volume);

  // How copies ended, by the initiator's list identifiers, until it asks.
  struct CopyResult {
    bool good = false;
    uint16_t segments = 0;
    uint32_t kibibytes = 0;
  };
  void keep_copy_result(uint8_t list, CopyResult result);
  std::optional<CopyResult> take_copy_result(uint8_t list);

  struct Unit {
    block::VolumeInfo seen;
    std::vector<Sense> attentions{};           // each once, oldest first
    std::optional<block::PathState> access{};  // through this port; none only while the unit is being added
  };

  // What a nexus takes along to another reactor.
  struct State {
    std::set<Id128> detached;
    block::KnownVolumes known;
    bool resumed = false;
    block::NewMembers unverified;
    std::map<uint32_t, Unit> units;
    std::map<uint8_t, CopyResult> copies;
  };
  State save() const { return {detached_, known_, resumed_, unverified_, units_, copies_}; }
  void restore(State state, std::shared_ptr<const block::Target> target);

 private:
  Names names_;
  std::string registrant_;
  std::set<Id128> detached_;  // at most one for each LUN
  block::KnownVolumes known_;
  bool resumed_ = false;
  block::NewMembers unverified_;  // those for which may_mean_other_volume() has yet to return false
  std::shared_ptr<const block::Target> target_;
  const block::Paths& paths_;
  std::map<uint32_t, Unit> units_;  // by LUN
  std::vector<Use*> uses_;
  std::map<uint8_t, CopyResult> copies_;
};

}  // namespace cairn::scsi
