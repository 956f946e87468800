#include "block/gateways/gateway_wire.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "block/gateways/gateway.pb.h"
#include "control/sealed_message.h"

namespace cairn::block {
namespace {

using control::id_bytes;
using control::parse_id;

// Of volumes and targets. Far below what a message takes: a piece may be a volume with many layers longer.
constexpr size_t kPieceBytes = size_t{1} << 20;
// More than a volume can have.
constexpr int kMostLayers = 4096;

constexpr std::string_view kUpdate = "a catalog update";
constexpr std::string_view kVolumes = "a list of volumes";
constexpr std::string_view kReservation = "a reservation";
constexpr std::string_view kActivities = "a volume activity report";

Error malformed(std::string_view what) { return Error(Errc::corrupt, fmt::format("can't decode {}", what)); }

template <typename Message>
Result<Message> parse(std::string_view what, std::string_view bytes) {
  Message message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return malformed(what);
  return message;
}

void put(const Gateway& gateway, proto::Gateway& out) {
  out.set_number(gateway.number);
  out.set_nvmf(gateway.nvmf);
  out.set_iscsi(gateway.iscsi);
  if (gateway.direct) out.set_direct(gateway.direct->encode());
}

Result<Gateway> gateway_of(const proto::Gateway& in) {
  if (in.number() > Paths::kMostGateways) return malformed("a gateway's number");
  return Gateway{.number = static_cast<uint16_t>(in.number()), .nvmf = in.nvmf(), .iscsi = in.iscsi()};
}

Result<Paths> paths_of(const proto::Paths& in) {
  std::map<uint16_t, Gateway> gateways;
  for (const proto::Gateway& one : in.gateways()) {
    TRY(Gateway gateway, gateway_of(one));
    gateways[gateway.number] = std::move(gateway);
  }
  std::array<uint16_t, Paths::kGroups> best{};
  for (int i = 0; i < std::min<int>(in.best_size(), Paths::kGroups); ++i) {
    best.at(static_cast<size_t>(i)) = static_cast<uint16_t>(std::min(in.best(i), 0xffffU));
  }
  Paths paths(std::move(gateways), best);
  if (in.first_windows_size() != in.window_leaders_size() || !std::ranges::is_sorted(in.first_windows()))
    return malformed("the leaders of windows");
  std::vector<WindowLeaders::Run> runs;
  for (int i = 0; i < in.first_windows_size(); ++i) {
    if (in.window_leaders(i) > Paths::kMostGateways) return malformed("a gateway's number");
    runs.push_back({in.first_windows(i), static_cast<uint16_t>(in.window_leaders(i))});
  }
  paths.set_leaders(WindowLeaders(std::move(runs)));
  return paths;
}

void put(const HostUpdate::OneVolume& volume, proto::HostVolume& out) {
  const VolumeRecord record{.id = volume.info.id,
                            .name = volume.info.name,
                            .bytes = volume.info.bytes,
                            .block_bytes = volume.info.block_bytes,
                            .layer = volume.layers.front().id,
                            .limits = volume.budgets == nullptr ? Limits() : volume.budgets->limits};
  out.set_volume(record.encode());
  for (const LayerRecord& layer : volume.layers) out.add_layers(layer.encode());
  out.set_reservations(ReservationRecord{.volume = volume.info.id, .state = volume.reservations}.encode());
}

Result<HostUpdate::OneVolume> volume_of(const proto::HostVolume& in) {
  if (in.layers_size() == 0 || in.layers_size() > kMostLayers) return malformed("a volume's layers");
  TRY(VolumeRecord record, VolumeRecord::decode(in.volume()));
  const std::string key = ReservationRecord{.volume = record.id, .state = {}}.key();
  TRY(ReservationRecord reservations, ReservationRecord::decode(key, in.reservations()));
  HostUpdate::OneVolume out{.info = {.id = record.id,
                                     .name = std::move(record.name),
                                     .bytes = record.bytes,
                                     .block_bytes = record.block_bytes},
                            .layers = {},
                            .reservations = std::move(reservations.state),
                            .budgets = record.limits.any() ? std::make_shared<Budgets>(record.limits) : nullptr};
  for (const std::string& bytes : in.layers()) {
    TRY(out.layers.emplace_back(), LayerRecord::decode(bytes));
  }
  return out;
}

}  // namespace

std::string encode_gateway(const Gateway& gateway) {
  proto::Gateway out;
  put(gateway, out);
  return out.SerializeAsString();
}

Result<Gateway> decode_gateway(std::string_view bytes) {
  TRY(const auto in, parse<proto::Gateway>("a gateway", bytes));
  if (in.direct().empty()) return gateway_of(in);
  TRY(DirectClient direct, DirectClient::decode(in.direct()));
  return Gateway{.direct = std::move(direct)};
}

std::vector<std::string> encode_update(const HostUpdate& update) {
  std::vector<std::string> pieces;
  proto::HostUpdate out;
  size_t size = 0;
  const auto cut = [&](size_t more) {
    size += more;
    if (size < kPieceBytes) return;
    out.set_more(true);
    pieces.push_back(out.SerializeAsString());
    out.Clear();
    size = 0;
  };
  for (const HostUpdate::OneVolume& volume : update.volumes) {
    proto::HostVolume& one = *out.add_volumes();
    put(volume, one);
    cut(one.ByteSizeLong());
  }
  for (const TargetRecord& target : update.targets) {
    std::string bytes = target.encode();
    const size_t more = bytes.size();
    out.add_targets(std::move(bytes));
    cut(more);
  }
  for (const Id128& id : update.gone_volumes) out.add_gone_volumes(id_bytes(id));
  for (const std::string& name : update.gone_targets) out.add_gone_targets(name);
  out.set_complete(update.complete);
  if (!update.news.volume.is_zero()) out.set_news_volume(id_bytes(update.news.volume));
  for (const ReservationNotice& notice : update.news.notices) {
    proto::ReservationNotice& one = *out.add_notices();
    one.set_kind(static_cast<uint32_t>(notice.kind));
    one.set_host(notice.host);
  }
  if (update.paths) {
    for (const auto& [number, gateway] : update.paths->gateways()) put(gateway, *out.mutable_paths()->add_gateways());
    for (const uint16_t number : update.paths->best()) out.mutable_paths()->add_best(number);
    for (const WindowLeaders::Run& run : update.paths->leaders().runs()) {
      out.mutable_paths()->add_first_windows(run.first);
      out.mutable_paths()->add_window_leaders(run.gateway);
    }
  }
  pieces.push_back(out.SerializeAsString());
  return pieces;
}

Result<bool> decode_update(std::string_view bytes, HostUpdate& update) {
  TRY(const auto in, parse<proto::HostUpdate>(kUpdate, bytes));
  for (const proto::HostVolume& one : in.volumes()) {
    TRY(update.volumes.emplace_back(), volume_of(one));
  }
  for (const std::string& one : in.targets()) {
    TRY(update.targets.emplace_back(), TargetRecord::decode(one));
  }
  for (const std::string& one : in.gone_volumes()) {
    TRY(update.gone_volumes.emplace_back(), parse_id(one, kUpdate));
  }
  update.gone_targets.insert(update.gone_targets.end(), in.gone_targets().begin(), in.gone_targets().end());
  update.complete |= in.complete();
  if (!in.news_volume().empty()) {
    TRY(update.news.volume, parse_id(in.news_volume(), kUpdate));
  }
  for (const proto::ReservationNotice& notice : in.notices()) {
    if (notice.kind() > static_cast<uint32_t>(ReservationNotice::Kind::reset)) {
      return malformed("a reservation update");
    }
    update.news.notices.push_back({static_cast<ReservationNotice::Kind>(notice.kind()), notice.host()});
  }
  if (in.has_paths()) {
    TRY(update.paths, paths_of(in.paths()));
  }
  return in.more();
}

std::string encode_volumes(const std::set<Id128>& volumes) {
  proto::VolumeIds out;
  for (const Id128& id : volumes) out.add_ids(id_bytes(id));
  return out.SerializeAsString();
}

Result<std::set<Id128>> decode_volumes(std::string_view bytes) {
  TRY(const auto in, parse<proto::VolumeIds>(kVolumes, bytes));
  std::set<Id128> volumes;
  for (const std::string& one : in.ids()) {
    TRY(const Id128 id, parse_id(one, kVolumes));
    volumes.insert(id);
  }
  return volumes;
}

std::string encode_reservation(const VolumeReservation& reservation) {
  const ReservationCommand& command = reservation.command;
  proto::ReservationCommand out;
  out.set_volume(id_bytes(reservation.volume));
  out.set_action(static_cast<uint32_t>(command.action));
  out.set_host(command.host);
  out.set_key(command.key);
  out.set_ignore_key(command.ignore_key);
  out.set_new_key(command.new_key);
  out.set_victim(command.victim);
  out.set_type(static_cast<uint32_t>(command.type));
  if (command.keep_through_power_loss) out.set_keep_through_power_loss(*command.keep_through_power_loss);
  return out.SerializeAsString();
}

Result<VolumeReservation> decode_reservation(std::string_view bytes) {
  TRY(const auto in, parse<proto::ReservationCommand>(kReservation, bytes));
  if (in.action() > static_cast<uint32_t>(ReservationCommand::Action::reset) ||
      in.type() > static_cast<uint32_t>(ReservationType::exclusive_access_all)) {
    return malformed(kReservation);
  }
  VolumeReservation out{.command = {.action = static_cast<ReservationCommand::Action>(in.action()),
                                    .host = in.host(),
                                    .key = in.key(),
                                    .ignore_key = in.ignore_key(),
                                    .new_key = in.new_key(),
                                    .victim = in.victim(),
                                    .type = static_cast<ReservationType>(in.type())}};
  TRY(out.volume, parse_id(in.volume(), kReservation));
  if (in.has_keep_through_power_loss()) out.command.keep_through_power_loss = in.keep_through_power_loss();
  return out;
}

std::string encode_activities(const Activities& activities) {
  proto::Activities out;
  for (const auto& [volume, activity] : activities.volumes) {
    proto::Activity& one = *out.add_activities();
    one.set_volume(id_bytes(volume));
    one.set_waits(activity.waits);
    one.set_waited_us(activity.waited_us);
    for (const OperationCounts& counts : activity.counts) {
      proto::OperationCounts& of = *one.add_counts();
      of.mutable_durations()->Add(counts.durations.begin(), counts.durations.end());
      of.set_total_us(counts.total_us);
      of.set_bytes(counts.bytes);
      of.set_errors(counts.errors);
    }
  }
  for (const HostSession& session : activities.sessions) {
    proto::HostSession& one = *out.add_sessions();
    one.set_target(session.target);
    one.set_host(session.host);
    one.set_address(session.address);
    one.set_gateway(session.gateway);
    one.mutable_stale_numbers()->Add(session.stale_numbers.begin(), session.stale_numbers.end());
  }
  return out.SerializeAsString();
}

Result<void> decode_activities(std::string_view bytes, Activities& to) {
  TRY(const auto in, parse<proto::Activities>(kActivities, bytes));
  for (const proto::Activity& one : in.activities()) {
    TRY(const Id128 volume, parse_id(one.volume(), kActivities));
    Activity activity{.waits = one.waits(), .waited_us = one.waited_us()};
    const auto kinds = std::min(activity.counts.size(), static_cast<size_t>(one.counts_size()));
    for (size_t i = 0; i < kinds; ++i) {
      const proto::OperationCounts& of = one.counts(static_cast<int>(i));
      OperationCounts& counts = activity.counts.at(i);
      const auto buckets = std::min(counts.durations.size(), static_cast<size_t>(of.durations_size()));
      std::copy_n(of.durations().begin(), buckets, counts.durations.begin());  // cairn-allow(memcpy): counters
      counts.total_us = of.total_us();
      counts.bytes = of.bytes();
      counts.errors = of.errors();
    }
    to.volumes[volume] += activity;
  }
  for (const proto::HostSession& one : in.sessions()) {
    to.sessions.push_back({one.target(),
                           one.host(),
                           one.address(),
                           static_cast<uint16_t>(one.gateway()),
                           {one.stale_numbers().begin(), one.stale_numbers().end()}});
  }
  return {};
}

}  // namespace cairn::block
