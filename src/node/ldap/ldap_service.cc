#include "node/ldap/ldap_service.h"

#include <functional>
#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "gateway/smb/share_catalog.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

Task<Result<identity::Ids>> read_groups_of_shares(file::FileClient* files, CancelToken cancel) {
  CO_TRY(const smb::Shares head, co_await smb::ShareCatalog(*files, {.cancel = cancel}).read_head());
  identity::Ids groups;
  for (const smb::Share& share : head.shares) {
    for (const smb::GroupGrant& grant : share.groups) identity::set_member(groups, grant.group, true);
  }
  co_return groups;
}

}  // namespace

LdapService::LdapService(const NodeContext& node, ClusterAgent& cluster, VolumeKeeper& volumes, WebService& web)
    : home_(node.home()),
      secrets_(node.parts.first().rng()),
      volumes_(volumes),
      service_(ldap::Service::Context{home_, node.wall_clock, secrets_, node.storage().objects().directory(),
                                      [&volumes] { return volumes.is_managing(); },
                                      std::bind_front(&read_groups_of_shares, &node.storage().files())}),
      attempts_(home_, admin::LoginLimiter::kBurst / 2),
      password_(&node.storage().files(), &service_, node.wall_clock),
      alarms_(home_),
      background_(home_) {
  cluster.add_health_source([this](cluster::NodeReport& report) {
    for (Alarm& alarm : service_.alarms()) report.alarms.push_back(std::move(alarm));
    for (Alarm& alarm : alarms_.list()) report.alarms.push_back(std::move(alarm));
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
  background_.spawn(&LdapService::maintain_password, this);
  co_return Result<void>();
}

Task<void> LdapService::drain() {
  background_.cancel();
  co_await service_.stop();
  co_await background_.join();
}

Task<void> LdapService::maintain_password() {
  while (co_await home_.sleep(seconds(60), background_.token())) {
    Result<void> done;
    if (volumes_.is_managing()) done = co_await password_.maintain(secrets_, background_.token());
    if (done) {
      alarms_.clear("password");
      continue;
    }
    alarms_.raise("password", {.code = health_code::kSmbPasswordUnchanged,
                               .what = "the computer account's password can't be changed: " + done.error().message(),
                               .danger = "the old password stays valid",
                               .cure = "remove the cause; the change is tried again each minute"});
  }
}

Task<Result<std::string>> LdapService::log_in(LdapService* self, ldap::Credentials login, std::string peer) {
  Deadline queue(self->home_, self->home_.now() + seconds(10), self->background_.token());
  if (!co_await self->attempts_.take(1, queue.token()))
    co_return Error(Errc::busy, "too many logins are waiting for the directory; try again later");
  const Turn turn(self->attempts_);
  if (self->limiter_.charge(peer, self->home_.now()))
    co_return Error(Errc::busy, "too many failed logins; try again in a minute");
  const Result<object::UserPtr> user = co_await self->service_.log_in(std::move(login), true);
  if (user || user.code() == Errc::unavailable) self->limiter_.refund(peer);
  if (!user) {
    LOG(warn, "s3: an LDAP login from {} has failed: {}", peer, errc_name(user.code()));
    co_return user.error();
  }
  co_return std::string((*user)->outside_id);
}

}  // namespace cairn::node
