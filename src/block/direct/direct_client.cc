#include "block/direct/direct_client.h"

#include <fmt/core.h>

#include "base/printable.h"
#include "block/catalog/records.pb.h"
#include "control/sealed_message.h"

namespace cairn::block {

std::string DirectClient::name() const {
  return fmt::format("the daemon at {} on {}", printable(socket), printable(host));
}

Result<void> DirectClient::check_succeeds(const DirectClient& holder, bool is_handover) const {
  if (holder.generation > generation)
    return Error(Errc::permission_denied, holder.name() + " has taken over the volume");
  if (holder.identity == identity) return {};
  if (is_handover) return Error(Errc::busy, holder.name() + " is handing the volume over");
  return Error(Errc::already_exists, "the volume is served for writing by " + holder.name());
}

std::string DirectClient::encode() const {
  proto::DirectClient out;
  out.set_volume(control::id_bytes(volume));
  out.set_identity(control::id_bytes(identity));
  out.set_read_only(read_only);
  out.set_generation(generation);
  out.set_guests_are_recorded(guests_are_recorded);
  out.set_host(host);
  out.set_socket(socket);
  return out.SerializeAsString();
}

Result<DirectClient> DirectClient::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "a direct client";
  constexpr size_t kMaxBytes = 1024;
  proto::DirectClient in;
  if (bytes.size() > kMaxBytes || !in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return Error(Errc::corrupt, fmt::format("can't decode {}", kWhat));
  }
  DirectClient out{.read_only = in.read_only(),
                   .generation = in.generation(),
                   .guests_are_recorded = in.guests_are_recorded(),
                   .host = in.host(),
                   .socket = in.socket()};
  TRY(out.volume, control::parse_id(in.volume(), kWhat));
  TRY(out.identity, control::parse_id(in.identity(), kWhat));
  return out;
}

Result<void> check_direct_admission(size_t sessions) {
  if (sessions < DirectClient::kMaxSessions) return {};
  return Error(Errc::too_large, fmt::format("the limit of {} volume daemons is reached: stop one, or connect this "
                                            "volume by NVMe or iSCSI",
                                            DirectClient::kMaxSessions));
}

}  // namespace cairn::block
