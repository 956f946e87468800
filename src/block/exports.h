// Exports: which volumes are served under which names, and to whom; one reactor's view of it, always complete.
//
// A target is a set of volumes that hosts connect to as one: an NVMe subsystem with the volumes' numbers as
// namespace identifiers, and an iSCSI target, where volume n is LUN n - 1. target_names.h has their names.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "block/informed_hosts.h"
#include "block/origin.h"
#include "block/paths.h"
#include "block/targets/host_session.h"
#include "block/volume.h"

namespace cairn::block {

// A host that may use a target.
struct HostEntry {
  std::string name{};           // NQN or IQN
  std::string secret{};         // what it proves to know: CHAP (12 to 16 bytes are usual), DH-HMAC-CHAP; empty: nothing
  std::string target_secret{};  // what we prove to it; empty: nothing
  std::string tls_key{};        // with which it comes by TLS, and not without; empty: it doesn't

  bool operator==(const HostEntry&) const = default;
};

// Whether a connected host may lose its access by this change of a target's access list.
bool may_shut_out_hosts(const std::vector<HostEntry>& before, const std::vector<HostEntry>& after);

struct Target {
  Id128 id{};
  std::string name{};                                     // [a-z0-9.-], at most 64 characters
  std::map<uint32_t, std::shared_ptr<Volume>> volumes{};  // by number, from 1
  std::vector<HostEntry> hosts{};                         // empty: every host that is trusted
  std::string name_tag{};
  bool closed = false;  // an empty list admits no host
  NewMembers new_members{};

  // `host` as it calls itself. Foreign ones must have a secret, whatever the list says.
  bool admits(std::string_view host, Origin from) const;
  // Whether a host stays connected for which the target was as `before`. Not one that is asked for a secret from now
  // on: it has only said its name. One whose secret is changed does, so that this needs no pause.
  bool keeps(std::string_view host, Origin from, const Target& before) const;
  // Then it is admitted from Origin::keyed, and from nowhere else.
  bool needs_tls(std::string_view host) const;
  // Why not, and what to do, for logs. Without the host's name: it may say anything, and this is to be copied.
  std::string refusal(std::string_view host, Origin from) const;
  // Null: not in the list.
  const HostEntry* find_host(std::string_view host) const;
  // What it announces.
  std::string nqn() const;
  std::string iqn() const;
  // That name, or the short one.
  bool has_nqn(std::string_view nqn) const;
  bool has_iqn(std::string_view iqn) const;
};

class Exports {
 public:
  using Targets = std::map<std::string, std::shared_ptr<const Target>, std::less<>>;  // by name

  virtual ~Exports() = default;

  // A Target is never edited. It is replaced when something of it changes, a volume's name or size too: so whoever
  // keeps one has a view of that moment, and sees by the pointer whether there is another.
  virtual const Targets& targets() const = 0;
  virtual const Paths& paths() const = 0;
  // False while targets and volumes may have changed without this gateway's knowledge.
  virtual bool is_current() const = 0;

  // What has changed is told after it has.
  struct Listener {
    virtual ~Listener() = default;
    // Targets, their volumes (size, too) or hosts.
    virtual void targets_changed() = 0;
    // To the hosts that are named. `volume` is its id.
    virtual void reservation_changed(Id128 volume, const std::vector<ReservationNotice>& notices) = 0;
    virtual void paths_changed() = 0;
    // A gateway adds the hosts that are connected to it.
    virtual void list_sessions(std::vector<HostSession>& /*sessions*/) const {}
  };
  // Until removed; the listener outlives that.
  virtual void add(Listener& listener) = 0;
  virtual void remove(Listener& listener) = 0;
};

}  // namespace cairn::block
