#include "identity/records.h"

#include <algorithm>
#include <utility>

#include "control/sealed_message.h"
#include "identity/records.pb.h"

namespace cairn::identity {
namespace {

constexpr uint8_t kGroupType = 124;
constexpr uint8_t kPolicyType = 125;
constexpr uint8_t kCatalogVersion = 1;

}  // namespace

bool set_member(Ids& ids, Id id, bool present) {
  const auto place = std::ranges::lower_bound(ids, id);
  if ((place != ids.end() && *place == id) == present) return false;
  present ? ids.insert(place, id) : ids.erase(place);
  return true;
}

std::string Group::encode() const {
  proto::Group out;
  out.set_id(id);
  out.set_name(name);
  out.set_created_unix_ns(created_unix_ns);
  out.set_outside_id(outside_id);
  out.set_description(description);
  out.set_role(std::to_underlying(role));
  for (const Id policy : policies) out.add_policies(policy);
  return control::seal_message(kGroupType, kCatalogVersion, out);
}

Result<Group> Group::decode(std::string_view bytes) {
  TRY(const auto in, control::unseal_message<proto::Group>(kGroupType, kCatalogVersion, "group record", bytes));
  if (in.role() > std::to_underlying(AdminRole::administrator))
    return Error(Errc::unsupported, "a group has a role that this release doesn't know: upgrade it");
  return Group{in.id(),
               in.name(),
               in.created_unix_ns(),
               in.outside_id(),
               in.description(),
               static_cast<AdminRole>(in.role()),
               Ids(in.policies().begin(), in.policies().end())};
}

std::string NamedPolicy::encode() const {
  proto::NamedPolicy out;
  out.set_id(id);
  out.set_name(name);
  out.set_created_unix_ns(created_unix_ns);
  out.set_outside_id(outside_id);
  out.set_text(text);
  return control::seal_message(kPolicyType, kCatalogVersion, out);
}

Result<NamedPolicy> NamedPolicy::decode(std::string_view bytes) {
  TRY(const auto in, control::unseal_message<proto::NamedPolicy>(kPolicyType, kCatalogVersion, "policy record", bytes));
  return NamedPolicy{in.id(), in.name(), in.created_unix_ns(), in.outside_id(), in.text()};
}

}  // namespace cairn::identity
