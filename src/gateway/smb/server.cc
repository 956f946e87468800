#include "gateway/smb/server.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <utility>

#include "base/log.h"
#include "file/codec.h"
#include "gateway/smb/partition_watch.h"
#include "gateway/smb/samba_config.h"
#include "gateway/smb/sandbox.h"
#include "gateway/smb/share_catalog.h"
#include "gateway/smb/unix_groups.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "reactor/held_port.h"
#include "reactor/offload_start.h"

namespace cairn::smb {
namespace {

constexpr Duration kCatalogInterval = seconds(1);
constexpr Duration kCatalogTime = seconds(5);
constexpr Duration kWaiterInterval = milliseconds(50);
constexpr Duration kRefreshTime = seconds(25);
// Only for a node that died between disabling a user and noting that in the catalog.
constexpr Duration kUserCheckInterval = seconds(30);
constexpr Duration kSandboxRestartPause = seconds(2);
constexpr Duration kSandboxStopTime = seconds(10);

bool needs_samba_restart(Site running, Site wanted) {
  for (Site* site : {&running, &wanted}) {
    if (site->domain) site->domain = site->domain->without_passwords();
  }
  return running != wanted;
}

std::vector<Account> domain_accounts(const Domain& domain, const std::vector<object::User>& users,
                                     const identity::Catalog& catalog) {
  std::vector<Account> accounts;
  const identity::ProviderPtr provider = catalog.provider_with(domain.provider);
  if (!provider || provider->disabled) return accounts;
  for (const object::User& user : users) {
    const std::optional<uint32_t> uid = domain.uid_of(user.outside_id);
    if (uid && !user.disabled_outside) accounts.push_back({user.name, user.id, *uid, kVerifiedByDomain});
  }
  return accounts;
}

}  // namespace

std::string_view name_of(Server::State state) {
  constexpr std::array<std::string_view, 5> kNames = {"off", "idle", "starting", "serving", "failed"};
  return kNames[std::to_underlying(state)];
}

Server::Server(Context context, Options options)
    : context_(std::move(context)),
      options_(std::move(options)),
      directory_(options_.data_directory + kOwnDirectory),
      background_(context_.reactor),
      wake_(context_.reactor),
      status_{options_.enabled ? State::idle : State::off} {}

Task<Result<void>> Server::start() {
  if (options_.enabled) {
    background_.spawn(&Server::run, this);
    background_.spawn(&Server::watch_partitions, this);
  }
  co_return Result<void>{};
}

Task<Result<void>> Server::stop() {
  co_await background_.close();
  if (thread_) co_await offload(*thread_, context_.reactor, [this] { stop_sandbox(); });
  co_return Result<void>{};
}

Result<void> Server::start_thread() { return start_offload_pool(thread_, "cairn-smb", 1); }

// The map is known also while the catalog can't be read.
Site Server::current_site() const {
  const Shares& shares = plan_.shares;
  Site site{.cluster = shares.sid_cluster.is_zero() ? context_.map().cluster : shares.sid_cluster,
            .address = options_.address.to_string(),
            .srpc_address = reachable(options_.srpc_address).to_string(),
            .requires_signing = options_.requires_signing,
            .domain = shares.domain};
  site.set_ctdb_nodes(context_.map(), options_.node, shares.ctdb_port);
  return site;
}

Task<Result<void>> Server::check() {
  const Site site = current_site();
  if (!options_.enabled && site.runs_ctdb()) co_return Result<void>{};
  if (!options_.enabled) co_return Error(Errc::unsupported, "this node serves no SMB: start it with smb.server=on");
  CO_TRY(start_thread());
  co_return co_await offload(*thread_, context_.reactor, [&] { return check_machine(site); });
}

Result<uint16_t> Server::choose_ctdb_port() const {
  if (options_.ctdb_address.port() != 0) return options_.ctdb_address.port();
  TRY(const HeldPort any, HeldPort::take(options_.ctdb_address));
  return any.address().port();
}

Task<void> Server::refresh() {
  Loop& loop = context_.reactor;
  const uint64_t wanted = ++refreshes_wanted_;
  const Time until = loop.now() + kRefreshTime;
  ++waiters_;
  wake_.set();
  (void)co_await poll_until(loop, {kWaiterInterval}, until, {}, [&] {
    return background_.running() == 0 || (refreshes_done_ >= wanted && status_.state != State::starting);
  });
  --waiters_;
}

Task<void> Server::run() {
  Reactor& reactor = context_.reactor;
  while (!background_.token().cancelled()) {
    wake_.reset();
    const uint64_t wanted = refreshes_wanted_;
    const bool has_shares = !plan_.shares.shares.empty();
    // Only another node can create a share unannounced.
    const bool may_have_changed = has_shares || context_.map().nodes.size() > 1 || refreshes_done_ < wanted;
    const bool is_current = may_have_changed && (co_await read_catalog()).has_value();
    if (has_shares || !plan_.shares.shares.empty()) {
      Plan plan = plan_;
      plan.site = current_site();
      if (context_.map().find_node(options_.node) == nullptr) plan.shares.shares.clear();  // It has been removed.
      Status status{State::failed, partition_};
      if (const Result<void> started = start_thread(); !started) {
        status.problem = started.error().message();
      } else if (partition_.empty() || plan.shares.shares.empty()) {
        status = co_await offload(*thread_, reactor, [&] { return apply(plan); });
      }
      if (status.problem != status_.problem && !status.problem.empty()) LOG(warn, "smb: {}", status.problem);
      status_ = std::move(status);
    }
    if (is_current) refreshes_done_ = wanted;
    Deadline pause(reactor, reactor.now() + (waiters_ > 0 ? kWaiterInterval : kCatalogInterval), background_.token());
    (void)co_await wake_.wait(pause.token());
  }
}

Task<void> Server::watch_partitions() {
  Reactor& reactor = context_.reactor;
  PartitionWatch watch(reactor, context_.files.client());
  while (co_await reactor.sleep(PartitionWatch::kInterval, background_.token())) {
    const Site site = plan_.shares.shares.empty() ? Site() : current_site();
    if (site.runs_ctdb() && start_thread()) co_await check_partition(watch, site);
  }
}

Task<void> Server::check_partition(PartitionWatch& watch, Site site) {
  CtdbLinks links = co_await offload(*thread_, context_.reactor, [&] { return read_ctdb_links(site); });
  co_await watch.run_round(std::move(site), std::move(links), background_.token());
  partition_ = watch.problem();
  if (partition_.empty()) co_return;
  co_await offload(*thread_, context_.reactor, [&] {
    last_failure_ = watch.problem();
    stop_sandbox();
  });
}

Task<Result<void>> Server::read_catalog() {
  const Time now = context_.reactor.now();
  const client::CallContext call{.deadline = now + kCatalogTime, .cancel = background_.token()};
  Plan plan;
  CO_TRY(plan.shares, co_await ShareCatalog(context_.files, call).read_head());
  std::string head = encode_shares(plan.shares);
  if (head == resolved_head_ && now < next_user_check_) {
    plan.shares = plan_.shares;
    plan.groups = plan_.groups;
  } else if (!plan.shares.shares.empty()) {
    CO_TRY(co_await resolve_shares(plan, call));
    next_user_check_ = now + kUserCheckInterval;
  }
  resolved_head_ = std::move(head);
  for (const Share& share : plan.shares.shares) {
    if (std::ranges::count(plan.file_systems, share.file_system_id, &SharedFileSystem::id) == 0)
      plan.file_systems.push_back({share.file_system_id, share.file_system});
  }
  plan_ = std::move(plan);
  co_return Result<void>{};
}

Task<Result<void>> Server::resolve_shares(Plan& plan, client::CallContext call) {
  CO_TRY(Shares shares, co_await ShareCatalog(context_.files, call).read());
  CO_TRY(auto users, co_await context_.users.list_users({.deadline = call.deadline, .cancel = call.cancel}));
  CO_TRY(const identity::CatalogPtr catalog, co_await context_.users.catalog().read(call));
  for (Share& share : shares.shares)
    std::erase_if(share.groups, [&](const GroupGrant& grant) { return catalog->group_with(grant.group) == nullptr; });
  std::map<Id128, identity::Ids> enabled;
  for (object::User& user : users) {
    if (!user.disabled) enabled[user.id] = std::move(user.groups);
  }
  if (shares.domain) shares.set_domain_accounts(domain_accounts(*shares.domain, users, *catalog));
  shares.resolve(enabled);
  plan.groups = unix_groups_of(shares, *catalog, enabled);
  plan.shares = std::move(shares);
  co_return Result<void>();
}

Result<void> Server::check_machine(const Site& site) {
  TRY(check_requirements(site.runs_ctdb()));
  if (running_site_) return {};
  // smbd would share the port with another Samba, and each would get some of the connections.
  const Result<HeldPort> port = HeldPort::take(options_.address);
  if (port) return {};
  return Error(Errc::unsupported,
               fmt::format("SMB can't listen on {}: {}; if that is the system's Samba, stop it with 'systemctl disable "
                           "--now smbd', or else set ports.smb or listen.smb",
                           options_.address.to_string(), port.error().message()));
}

Server::Status Server::apply(const Plan& plan) {
  if (plan.shares.shares.empty() || needs_samba_restart(running_site_.value_or(plan.site), plan.site)) stop_sandbox();
  if (plan.shares.shares.empty()) {
    last_failure_.clear();
    return {State::idle};
  }
  const std::string encoded = file::encode(plan);
  const bool runs = sandbox_.running();
  Report report;
  if (running_site_ && !file::decode(read_file(directory_ + kReportFile), report)) report = {};
  const auto with_place = [&](std::string_view problem) { return fmt::format("{} (logs: {})", problem, directory_); };
  if (!runs) {
    if (running_site_) last_failure_ = with_place(report.problem.empty() ? "its supervisor has ended" : report.problem);
    stop_sandbox();
    if (clock_.now() >= next_start_) {
      next_start_ = clock_.now() + kSandboxRestartPause;
      if (const Result<void> started = start_sandbox(plan, encoded); !started)
        last_failure_ = started.error().message();
    }
  } else if (!report.problem.empty()) {
    last_failure_ = with_place(report.problem);
  } else if (report.plan_digest == digest_of(encoded)) {
    last_failure_.clear();
    return {State::serving, "", report.controller};
  }
  if (runs && encoded != written_plan_) {
    const Result<void> written = replace_file(directory_ + kPlanFile, encoded, 0600);
    if (written) {
      written_plan_ = encoded;
    } else {
      // The old plan may admit users who have lost their access.
      last_failure_ = written.error().message();
      stop_sandbox();
    }
  }
  return {last_failure_.empty() ? State::starting : State::failed, last_failure_};
}

Result<void> Server::start_sandbox(const Plan& plan, const std::string& encoded) {
  TRY(check_machine(plan.site));
  // Samba reads its configuration as any user. The data directory around it keeps the machine's users out.
  if ((::mkdir(directory_.c_str(), 0755) != 0 && errno != EEXIST) || ::chmod(directory_.c_str(), 0755) != 0)
    return error_from_errno(errno, "creating " + directory_);
  ::unlink((directory_ + kReportFile).c_str());
  TRY(replace_file(directory_ + kPlanFile, encoded, 0600));
  // Unlike the path of the file, this one stays valid if a package upgrade replaces the program.
  const std::string program = fmt::format("/proc/{}/exe", ::getpid());
  TRY(sandbox_.start({program, "smb", options_.data_directory}, directory_ + "/supervisor.log"));
  written_plan_ = encoded;
  running_site_ = plan.site;
  LOG(info, "smb: starting Samba at {}", plan.site.address);
  return {};
}

void Server::stop_sandbox() {
  if (!std::exchange(running_site_, std::nullopt)) return;
  sandbox_.stop(kSandboxStopTime);
  ::unlink((directory_ + kPlanFile).c_str());  // It has the hashes of passwords.
}

}  // namespace cairn::smb
