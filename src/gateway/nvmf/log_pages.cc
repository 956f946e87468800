#include "gateway/nvmf/log_pages.h"

#include <arpa/inet.h>

#include <algorithm>
#include <bitset>
#include <map>
#include <span>
#include <vector>

#include "base/endian.h"
#include "base/version.h"
#include "gateway/nvmf/command.h"
#include "gateway/nvmf/features.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

struct Le128 {
  Le64 low;
  Le64 high;
};

struct HealthPage {
  uint8_t critical_warning;
  Le16 temperature;  // 0: there is no sensor
  uint8_t spare_percent;
  uint8_t spare_threshold;
  uint8_t used_percent;
  uint8_t reserved6[26];
  Le128 units_read;  // thousands of 512 bytes
  Le128 units_written;
  Le128 reads;
  Le128 writes;
  Le128 busy_minutes;
  Le128 power_cycles;
  Le128 hours_on;
  uint8_t reserved144[368];
};
static_assert(sizeof(HealthPage) == 512);

struct EffectsPage {
  Le32 admin[256];
  Le32 io[256];
  uint8_t reserved[2048];
};
static_assert(sizeof(EffectsPage) == 4096);

struct DiscoveryHeader {
  Le64 generation;
  Le64 records;
  Le16 format;
  uint8_t reserved[1006];
};
static_assert(sizeof(DiscoveryHeader) == 1024);

struct DiscoveryEntry {
  uint8_t transport;
  uint8_t address_family;
  uint8_t subsystem_type;
  uint8_t requirements;
  Le16 port_id;
  Le16 controller_id;
  Le16 admin_queue_entries;
  Le16 flags;
  uint8_t reserved12[20];
  char service[32];
  uint8_t reserved64[192];
  char subsystem_nqn[256];
  char address[256];
  uint8_t transport_specific[256];
};
static_assert(sizeof(DiscoveryEntry) == 1024);

// SUBTYPE. A referral (01h) is to another discovery subsystem, which hosts must ask as well. All gateways are ports of
// one, so they are named as such: with referrals hosts would go from each to all others, for the same page.
enum class Subtype : uint8_t { nvm = 2, current_discovery = 3 };

// EFLAGS
constexpr uint16_t kSameInformation = 0x01;  // DUPRETINFO: asking at one of these ports is enough
constexpr uint16_t kHostMayStay = 0x02;      // EPCSD: and hear of changes

uint8_t ana_state(block::PathState state) {
  switch (state) {
    case block::PathState::optimized:
      return 1;
    case block::PathState::non_optimized:
      return 2;
    case block::PathState::inaccessible:
      break;
  }
  return 3;
}

uint64_t units(uint64_t bytes) { return (bytes + 511'999) / 512'000; }

struct Place {
  uint8_t family;
  std::string host;
};

Place place_of(const Address& address) {
  char text[INET6_ADDRSTRLEN] = {};
  if (address.family() != AF_INET6) {
    ::inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(address.raw())->sin_addr, text, sizeof text);
    return {1, text};
  }
  const in6_addr& raw = reinterpret_cast<const sockaddr_in6*>(address.raw())->sin6_addr;
  // A listener for both families sees hosts of the older one like this.
  if (IN6_IS_ADDR_V4MAPPED(&raw)) {
    ::inet_ntop(AF_INET, &raw.s6_addr[12], text, sizeof text);
    return {1, text};
  }
  ::inet_ntop(AF_INET6, &raw, text, sizeof text);
  return {2, text};
}

DiscoveryEntry entry_of(Transport transport, const Address& address, uint16_t port_id, std::string_view nqn,
                        Subtype type, bool by_tls) {
  DiscoveryEntry entry{};
  entry.transport = static_cast<uint8_t>(transport);
  if (transport == Transport::rdma) {
    entry.transport_specific[0] = 1;  // reliable connections
    entry.transport_specific[1] = 1;  // of any provider
    entry.transport_specific[2] = 1;  // made by the RDMA connection manager
  }
  const Place place = place_of(address);
  entry.address_family = place.family;
  entry.subsystem_type = static_cast<uint8_t>(type);
  // Flow control may be off. "TLS isn't required" is never said: hosts take it as an offer to agree on a key.
  entry.requirements = by_tls ? 0x05 : 0x04;
  if (by_tls) entry.transport_specific[0] = 2;  // TLS 1.3
  if (type == Subtype::current_discovery) entry.flags = kSameInformation | kHostMayStay;
  entry.port_id = port_id;
  entry.controller_id = kAnyController;
  entry.admin_queue_entries = 32;
  set_text(entry.service, std::to_string(address.port()), ' ');
  set_text(entry.subsystem_nqn, nqn, '\0');
  set_text(entry.address, place.host, ' ');
  return entry;
}

}  // namespace

Page supported_logs_page(bool of_discovery) {
  Le32 logs[256] = {};
  for (const uint8_t log : {LogPage::supported, LogPage::feature_effects, LogPage::management_effects}) logs[log] = 1;
  logs[LogPage::discovery] = of_discovery ? 1 : 0;
  for (const uint8_t log : {LogPage::errors, LogPage::health, LogPage::firmware, LogPage::changed_namespaces,
                            LogPage::effects, LogPage::asymmetric_access, LogPage::reservations}) {
    logs[log] = of_discovery ? 0 : 1;
  }
  return to_bytes(logs);
}

Page feature_effects_page(bool of_discovery) {
  constexpr uint32_t kOfNamespace = 1 | 1U << 20;
  constexpr uint32_t kOfController = 1 | 1U << 21;
  Le32 features[256] = {};
  features[Feature::async_events] = features[Feature::keep_alive] = kOfController;
  if (of_discovery) return to_bytes(features);
  for (const uint8_t feature :
       {Feature::arbitration, Feature::power_management, Feature::temperature_threshold, Feature::error_recovery,
        Feature::queue_count, Feature::write_atomicity, Feature::host_behavior, Feature::host_id}) {
    features[feature] = kOfController;
  }
  features[Feature::reservation_notices] = features[Feature::reservation_persistence] = kOfNamespace;
  return to_bytes(features);
}

Page health_page(const IoTotals& totals, uint64_t hours_on) {
  HealthPage page{};
  page.spare_percent = 100;
  page.spare_threshold = 10;
  page.units_read.low = units(totals.bytes_read);
  page.units_written.low = units(totals.bytes_written);
  page.reads.low = totals.reads;
  page.writes.low = totals.writes;
  page.hours_on.low = hours_on;
  return to_bytes(page);
}

Page firmware_page() {
  struct FirmwarePage {
    uint8_t active_slot;
    uint8_t reserved1[7];
    char revision[8];  // of slot 1
    uint8_t reserved16[496];
  };
  static_assert(sizeof(FirmwarePage) == 512);
  FirmwarePage page{};
  page.active_slot = 1;
  set_text(page.revision, kVersion, ' ');
  return to_bytes(page);
}

Page effects_page() {
  constexpr uint32_t supported = 1;
  constexpr uint32_t changes_data = supported | 2;
  EffectsPage page{};
  for (const uint8_t opcode : {Admin::get_log_page, Admin::identify, Admin::abort, Admin::set_features,
                               Admin::get_features, Admin::async_event, Admin::keep_alive}) {
    page.admin[opcode] = supported;
  }
  for (const uint8_t opcode :
       {Nvm::flush, Nvm::read, Nvm::compare, Nvm::verify, Nvm::reservation_register, Nvm::reservation_report,
        Nvm::reservation_acquire, Nvm::reservation_release, Nvm::near_stripes}) {
    page.io[opcode] = supported;
  }
  for (const uint8_t opcode : {Nvm::write, Nvm::write_zeroes, Nvm::dataset_management}) page.io[opcode] = changes_data;
  return to_bytes(page);
}

Page changed_namespaces_page(const std::set<uint32_t>& changed) {
  Le32 list[1024] = {};
  if (changed.size() > std::size(list)) {
    list[0] = kAllNamespaces;
  } else {
    size_t n = 0;
    for (const uint32_t nsid : changed) list[n++] = nsid;
  }
  return to_bytes(list);
}

std::map<uint16_t, std::vector<uint32_t>> ana_groups(const ControllerView& controller) {
  // Empty groups too: a host may get a volume of one later, and go by what it has read.
  std::map<uint16_t, std::vector<uint32_t>> groups;
  for (uint16_t id = 1; id <= block::Paths::kGroups; ++id) groups[id];
  if (controller.target != nullptr) {
    for (const auto& [nsid, volume] : controller.target->volumes) {
      const uint16_t id = controller.paths->current_group(*volume);
      const bool fits = groups.size() < kMaxAnaGroups || groups.contains(id);
      groups[fits ? id : block::Paths::group_of(volume->info().id)].push_back(nsid);
    }
  }
  if (controller.paths->leaders().runs().empty()) return groups;
  for (const auto& [number, gateway] : controller.paths->gateways()) {
    if (groups.size() < kMaxAnaGroups) groups[static_cast<uint16_t>(block::Paths::kGroups + number)];
  }
  return groups;
}

Page asymmetric_access_page(const ControllerView& controller, uint64_t changes, bool groups_only) {
  struct Header {
    Le64 changes;
    Le16 groups;
    uint8_t reserved[6];
  };
  struct Group {
    Le32 id;
    Le32 namespaces;
    Le64 changes;
    uint8_t state;
    uint8_t reserved[15];
  };
  static_assert(sizeof(Header) == 16 && sizeof(Group) == 32);
  const auto groups = ana_groups(controller);
  const block::Paths paths =
      controller.paths->of_target(controller.target == nullptr ? "" : controller.target->name, controller.gateway);
  Page page;
  append(page, Header{.changes = changes, .groups = static_cast<uint16_t>(groups.size()), .reserved = {}});
  for (const auto& [id, namespaces] : groups) {
    append(page, Group{.id = id,
                       .namespaces = static_cast<uint32_t>(groups_only ? 0 : namespaces.size()),
                       .changes = changes,
                       .state = ana_state(paths.state(id, controller.gateway)),
                       .reserved = {}});
    if (groups_only) continue;
    for (const uint32_t nsid : namespaces) append(page, Le32(nsid));
  }
  // Hosts ask for as much as there could be.
  constexpr size_t most = sizeof(Header) + kMaxAnaGroups * sizeof(Group) + kMaxNamespaces * sizeof(Le32);
  page.resize(std::max(page.size(), most));
  return page;
}

Page discovery_page(const block::Exports::Targets& targets, const DiscoveryRequest& request,
                    const std::vector<Port>& ports, uint64_t generation) {
  Page entries;
  uint64_t records = 0;
  const block::Target discovery;
  std::map<std::string_view, std::bitset<block::Paths::kMostGateways + 1>> gateways;  // by target
  const auto is_announced = [&](const block::Target& target, const Port& port) {
    if (request.paths == nullptr || port.id == request.gateway) return true;
    const auto [known, is_new] = gateways.try_emplace(target.name);
    if (is_new) {
      for (const auto& [number, gateway] : request.paths->announced_for(target, request.gateway))
        known->second.set(number);
    }
    return known->second.test(port.id);
  };
  for (const Port& port : ports) {
    const auto add = [&](std::string_view nqn, Subtype type, bool by_tls) {
      append(entries, entry_of(request.transport, port.address, port.id, nqn, type, by_tls));
      ++records;
    };
    if (is_announced(discovery, port)) add(kDiscoveryNqn, Subtype::current_discovery, false);
    for (const auto& [name, target] : targets) {
      const bool by_tls = request.transport == Transport::tcp && target->needs_tls(request.host_nqn);
      if (by_tls || (!request.tls_required && target->admits(request.host_nqn, request.from))) {
        if (is_announced(*target, port)) add(target->nqn(), Subtype::nvm, by_tls);
      }
    }
  }
  Page page = to_bytes(DiscoveryHeader{.generation = generation, .records = records, .format = 0, .reserved = {}});
  page.insert(page.end(), entries.begin(), entries.end());
  return page;
}

Page reservation_page(const std::deque<ReservationEntry>& entries) {
  struct Notice {
    Le64 number;
    uint8_t kind;  // 0: there is none
    uint8_t left;
    uint8_t reserved10[2];
    Le32 nsid;
    uint8_t reserved16[48];
  };
  static_assert(sizeof(Notice) == 64);
  Notice notice{};
  if (!entries.empty()) {
    notice.number = entries.front().number;
    notice.kind = entries.front().kind;
    notice.left = static_cast<uint8_t>(std::min<size_t>(entries.size() - 1, 255));
    notice.nsid = entries.front().nsid;
  }
  return to_bytes(notice);
}

}  // namespace cairn::nvmf
