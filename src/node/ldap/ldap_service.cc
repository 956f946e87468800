#include "node/ldap/ldap_service.h"

#include <utility>

#include "base/log.h"

namespace cairn::node {

LdapService::LdapService(const NodeContext& node, ClusterAgent& cluster, VolumeKeeper& volumes, WebService& web)
    : home_(node.home()),
      service_(ldap::Service::Context{home_, node.wall_clock, node.parts.first().rng(),
                                      node.parts.first().storage().objects().directory(),
                                      [&volumes] { return volumes.is_managing(); }}) {
  cluster.add_health_source([this](cluster::NodeReport& report) {
    for (Alarm& alarm : service_.alarms()) report.alarms.push_back(std::move(alarm));
  });
  Part* const first = &node.parts.first();
  for (const auto& part : node.parts.all()) {
    Reactor* const caller = &part->reactor();
    web.front_of(*part).s3().use_ldap([this, first, caller](std::string name, std::string password, std::string peer) {
      return first->worker().ask(*caller, &LdapService::log_in, this,
                                 ldap::Credentials{std::move(name), std::move(password)}, std::move(peer));
    });
  }
}

Task<Result<void>> LdapService::start() {
  service_.start();
  co_return Result<void>();
}

Task<Result<std::string>> LdapService::log_in(LdapService* self, ldap::Credentials login, std::string peer) {
  if (self->limiter_.charge(peer, self->home_.now()))
    co_return Error(Errc::busy, "too many failed logins; try again in a minute");
  const Result<object::UserPtr> user = co_await self->service_.log_in(std::move(login), true);
  if (!user) {
    LOG(warn, "s3: an LDAP login from {} has failed: {}", peer, errc_name(user.code()));
    co_return user.error();
  }
  self->limiter_.refund(peer);
  co_return std::string((*user)->outside_id);
}

}  // namespace cairn::node
