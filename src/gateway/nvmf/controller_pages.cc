// What a host asks a controller about itself: log pages and features.
#include <algorithm>

#include "gateway/nvmf/controller.h"
#include "gateway/nvmf/features.h"
#include "gateway/nvmf/server.h"

namespace cairn::nvmf {
namespace {

// Hosts may ask for more of a log page than there is, but not fill our memory with zeroes.
constexpr uint64_t kMaxPadded = 64 * 1024;

constexpr bool is_remembered(uint8_t feature) {
  return feature == Feature::arbitration || feature == Feature::power_management ||
         feature == Feature::temperature_threshold || feature == Feature::error_recovery ||
         feature == Feature::write_atomicity;
}

// The upper and the lower temperature threshold are two values.
constexpr uint32_t key_of(uint8_t feature, uint32_t cdw11) {
  return feature | (feature == Feature::temperature_threshold ? cdw11 & 0x300000 : 0);
}

}  // namespace

// --- Log pages ---

Answer Controller::get_log_page(const Command& command) {
  const auto log = static_cast<uint8_t>(command.cdw10 & 0xff);
  const bool keep_event = (command.cdw10 >> 15 & 1) != 0;
  const uint64_t bytes = (uint64_t{command.cdw10 >> 16 | (command.cdw11 & 0xffff) << 16} + 1) * 4;
  const uint64_t offset = command.cdw12 | uint64_t{command.cdw13} << 32;
  if (bytes > block::Volume::kMaxTransfer || offset % 4 != 0) return answer_to(command, status::invalid_field);
  Page page = log_page(log, command);
  if (page.empty()) return answer_to(command, status::invalid_log_page);
  if (offset > page.size() || bytes > std::max<uint64_t>(page.size(), kMaxPadded)) {
    return answer_to(command, status::invalid_field);
  }
  if (!keep_event) {
    if (log == LogPage::changed_namespaces) changed_.clear();
    if (log == LogPage::reservations && !reservations_.empty()) reservations_.pop_front();
    events_.log_read(log);
    if (log == LogPage::reservations && !reservations_.empty()) events_.raise(AsyncEvent::reservations);
  }
  page.erase(page.begin(), page.begin() + static_cast<ptrdiff_t>(offset));
  page.resize(bytes);
  Answer answer = answer_to(command, status::success);
  answer.bytes = std::move(page);
  return answer;
}

std::vector<Port> Controller::ports() const {
  const uint16_t own = server_.options_.gateway;
  std::vector<Port> ports;
  ports.reserve(identity_.addresses.size());
  for (const Address& address : identity_.addresses) ports.push_back({.id = own, .address = address});
  if (identity_.transport != Transport::tcp) return ports;
  for (const auto& [number, gateway] : server_.context_.exports.paths().gateways()) {
    const auto address = Address::parse(gateway.nvmf);
    // Who isn't on this machine would look for it on its own.
    const bool reachable = address && (!address->is_loopback() || identity_.from_loopback());
    if (number == own || !reachable) continue;
    // One entry of a family that the host hasn't fails all of `nvme connect-all`.
    const auto is_alike = [&](const Address& ours) { return ours.is_ipv4() == address->is_ipv4(); };
    if (identity_.addresses.empty() || std::ranges::any_of(identity_.addresses, is_alike))
      ports.push_back({.id = number, .address = *address});
  }
  return ports;
}

Page Controller::log_page(uint8_t log, const Command& command) {
  if (log == LogPage::supported) return supported_logs_page(is_discovery());
  if (log == LogPage::feature_effects) return feature_effects_page(is_discovery());
  if (log == LogPage::management_effects) return Page(4096);  // there are no NVMe-MI commands
  if (log == LogPage::discovery) {
    if (!is_discovery()) return {};
    return discovery_page(server_.context_.exports.targets(),
                          {.host_nqn = identity_.host.nqn,
                           .from = identity_.from,
                           .transport = identity_.transport,
                           .tls_required = server_.options_.tls_required,
                           .paths = &server_.context_.exports.paths(),
                           .gateway = server_.options_.gateway},
                          ports(), server_.generation_);
  }
  if (is_discovery()) return {};
  switch (log) {
    case LogPage::errors:
      return Page(64);  // each error is told where it happens
    case LogPage::health: {
      IoTotals totals = past_;
      for (const auto& [id, queue] : io_queues_) totals = totals_with(totals, *queue.counts);
      return health_page(totals, static_cast<uint64_t>((server_.context_.loop.now() - since_).ms()) / 3'600'000);
    }
    case LogPage::firmware:
      return firmware_page();
    case LogPage::changed_namespaces:
      return changed_namespaces_page(changed_);
    case LogPage::effects:
      return effects_page();
    case LogPage::asymmetric_access:
      return asymmetric_access_page(view(), path_changes_, (command.cdw10 >> 8 & 1) != 0);
    case LogPage::reservations:
      return reservation_page(reservations_);
    default:
      return {};
  }
}

// --- Features ---

Answer Controller::get_features(const Command& command) const {
  const auto feature = static_cast<uint8_t>(command.cdw10 & 0xff);
  // Only current values: there are none that are saved.
  if ((command.cdw10 >> 8 & 7) != 0) return answer_to(command, status::invalid_field);
  if (is_discovery() && feature != Feature::async_events && feature != Feature::keep_alive) {
    return answer_to(command, status::invalid_field);
  }
  Answer answer = answer_to(command, status::success);
  switch (feature) {
    case Feature::queue_count: {
      const uint32_t count = queue_count();
      answer.result = count | count << 16;
      return answer;
    }
    case Feature::async_events:
      answer.result = events_.enabled();
      return answer;
    case Feature::keep_alive:
      answer.result = static_cast<uint64_t>(identity_.keep_alive.ms());
      return answer;
    case Feature::host_behavior:
      answer.bytes.resize(512);
      answer.bytes[0] = std::byte{retry_delays_};
      return answer;
    case Feature::host_id: {
      const auto id = std::as_bytes(std::span(identity_.host.id.bytes));
      answer.result = 1;  // 16 bytes
      answer.bytes.assign(id.begin(), id.end());
      return answer;
    }
    case Feature::reservation_notices:
      if (const auto at = masked_notices_.find(command.nsid); at != masked_notices_.end()) answer.result = at->second;
      return answer;
    case Feature::reservation_persistence: {
      const block::Target* now = target();
      if (now == nullptr || !now->volumes.contains(command.nsid)) return answer_to(command, status::invalid_namespace);
      answer.result = now->volumes.at(command.nsid)->reservations().keep_through_power_loss ? 1 : 0;
      return answer;
    }
    default:
      break;
  }
  if (!is_remembered(feature)) return answer_to(command, status::invalid_field);
  if (const auto at = features_.find(key_of(feature, command.cdw11)); at != features_.end()) answer.result = at->second;
  return answer;
}

Answer Controller::set_features(const Command& command, const std::vector<std::byte>& data) {
  const auto feature = static_cast<uint8_t>(command.cdw10 & 0xff);
  if ((command.cdw10 >> 31) != 0) return answer_to(command, status::feature_not_saveable);
  const uint32_t value = command.cdw11;
  if (is_discovery() && feature != Feature::async_events && feature != Feature::keep_alive) {
    return answer_to(command, status::invalid_field);
  }
  switch (feature) {
    case Feature::queue_count: {
      if (!io_queues_.empty()) return answer_to(command, status::sequence_error);
      if ((value & 0xffff) == 0xffff || value >> 16 == 0xffff) return answer_to(command, status::invalid_field);
      // The first allocation holds until the controller is reset.
      if (!queue_count_) queue_count_ = std::min({value & 0xffff, value >> 16, queue_count()});
      const uint32_t count = queue_count();
      return answer_to(command, status::success, count | count << 16);
    }
    case Feature::async_events:
      events_.enable(value);
      return answer_to(command, status::success);
    case Feature::keep_alive:
      identity_.keep_alive = milliseconds(value);
      restart_keep_alive();
      return answer_to(command, status::success);
    case Feature::host_behavior:
      if (data.size() < 512) return answer_to(command, status::invalid_sgl_length);
      retry_delays_ = data[0] != std::byte{};
      for (const auto& [id, queue] : io_queues_)
        server_.set_retry_delays(queue.server, queue.connection, retry_delays_);
      return answer_to(command, status::success);
    case Feature::host_id:  // said in Connect
      return answer_to(command, status::sequence_error);
    case Feature::reservation_notices:
      if (command.nsid == kAllNamespaces) {
        for (const auto& [nsid, seen] : seen_) masked_notices_[nsid] = value;
      } else if (seen_.contains(command.nsid)) {
        masked_notices_[command.nsid] = value;
      } else {
        return answer_to(command, status::invalid_namespace);
      }
      return answer_to(command, status::success);
    default:
      break;
  }
  if (!is_remembered(feature)) return answer_to(command, status::invalid_field);
  // There is one power state, and no temperature sensor beside the composite one.
  if ((feature == Feature::power_management && (value & 0x1f) != 0) ||
      (feature == Feature::temperature_threshold && (value >> 16 & 0xf) % 0xf != 0)) {
    return answer_to(command, status::invalid_field);
  }
  features_[key_of(feature, value)] = value;
  return answer_to(command, status::success);
}

std::optional<Controller::PersistenceChange> Controller::persistence_change(const Command& command) const {
  if ((command.cdw10 & 0xff) != Feature::reservation_persistence || is_discovery()) return std::nullopt;
  PersistenceChange change;
  if (const block::Target* now = target()) {
    if (const auto at = now->volumes.find(command.nsid); at != now->volumes.end()) change.volume = at->second;
  }
  change.command.action = block::ReservationCommand::Action::set_persistence;
  change.command.host = registrant_;
  change.command.keep_through_power_loss = (command.cdw11 & 1) != 0;
  return change;
}

}  // namespace cairn::nvmf
