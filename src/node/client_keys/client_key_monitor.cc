#include "node/client_keys/client_key_monitor.h"

#include "admin/auth/token_alarm.h"
#include "client_keys/key_alarms.h"

namespace cairn::node {
namespace {

constexpr Duration kClientKeyCheckInterval = seconds(30);

}  // namespace

ClientKeyMonitor::ClientKeyMonitor(const NodeContext& node, ClusterAgent& cluster, const VolumeKeeper& volumes)
    : node_(node), volumes_(volumes), scope_(node.home()) {
  cluster.add_health_source([this](cluster::NodeReport& report) {
    report.alarms.insert(report.alarms.end(), alarms_.begin(), alarms_.end());
  });
}

Task<Result<void>> ClientKeyMonitor::start() {
  scope_.spawn(&ClientKeyMonitor::watch, this);
  co_return Result<void>{};
}

Task<void> ClientKeyMonitor::watch() {
  while (co_await node_.home().sleep(kClientKeyCheckInterval, scope_.token())) {
    if (!volumes_.is_managing()) {
      alarms_.clear();
      continue;
    }
    client_keys::KeyStore store(node_.home(), node_.storage().files().client(), {.cancel = scope_.token()});
    const auto keys = co_await store.list();
    admin::TokenStore token_store(node_.storage().files().client(), node_.home().now() + seconds(2));
    const auto tokens = co_await token_store.list();
    if (!keys || !tokens) continue;
    alarms_ = client_keys::key_alarms(*keys, node_.wall_clock.unix_ns(), store.last_loss());
    if (auto alarm = admin::token_alarm(*tokens, node_.wall_clock.unix_ns())) alarms_.push_back(*std::move(alarm));
  }
}

}  // namespace cairn::node
