#include "admin/routes/domain/computer_password.h"

#include <fmt/format.h>

#include <utility>

#include "admin/secrets.h"
#include "base/audit_log.h"

namespace cairn::admin {
namespace {

constexpr Duration kDomainRecordTimeout = seconds(10);
// Each node's Samba should know a password before clients have tickets for it.
constexpr Duration kPasswordSpreadTime = seconds(3);

}  // namespace

// The prefix meets any rule of complexity.
std::string ComputerPassword::generate(Rng& secrets) { return "aA1-" + random_secret_key(secrets); }

smb::ShareCatalog ComputerPassword::catalog(CancelToken cancel) const {
  return {*files_, {.deadline = files_->loop().now() + kDomainRecordTimeout, .cancel = cancel}};
}

Task<Result<std::optional<smb::Domain>>> ComputerPassword::read(CancelToken cancel) {
  if (files_ == nullptr || service_ == nullptr) co_return std::optional<smb::Domain>();
  CO_TRY(smb::Shares head, co_await catalog(cancel).read_head());
  co_return std::move(head.domain);
}

Task<Result<void>> ComputerPassword::change(smb::Domain domain, Rng& secrets, CancelToken cancel) {
  if (domain.next_password.empty()) {
    const auto stage = [&](smb::Shares& all) -> Result<void> {
      if (!all.domain || all.domain->password != domain.password)
        return Error(Errc::condition_failed, "the membership has changed in the meantime");
      if (all.domain->next_password.empty()) all.domain->next_password = generate(secrets);
      domain = *all.domain;
      return {};
    };
    CO_TRY(co_await catalog(cancel).change(stage));
    (void)co_await files_->loop().sleep(kPasswordSpreadTime, cancel);
  }
  const ldap::Credentials computer{domain.computer, domain.password};
  CO_TRY(co_await service_->change_computer_password(domain.provider, computer, domain.next_password));
  const auto commit = [&](smb::Shares& all) {
    if (all.domain) all.domain->finish_change(domain.next_password, wall_clock_.unix_ns());
    return Result<void>();
  };
  CO_TRY(co_await catalog(cancel).change(commit));
  log::audit(fmt::format("admin: domain {}: changed the password of computer {}", domain.dns_name, domain.computer));
  co_return Result<void>();
}

Task<Result<bool>> ComputerPassword::replace(Rng& secrets, CancelToken cancel) {
  CO_TRY(const auto domain, co_await read(cancel));
  if (!domain) co_return false;
  if (domain->is_restored)
    co_return Error(Errc::condition_failed,
                    "the account is from a backup, and another cluster may still use it; run 'cairn domain join'");
  CO_TRY(co_await change(*domain, secrets, cancel));
  if (domain->next_password.empty()) co_return true;
  co_return Error(Errc::condition_failed, "its new password was chosen earlier, by a change that was interrupted");
}

Task<Result<void>> ComputerPassword::maintain(Rng& secrets, CancelToken cancel) {
  // Health reports an unreadable system group by itself, and the cluster may be in no domain at all.
  const auto stored = co_await read(cancel);
  if (!stored || !stored->has_value()) co_return Result<void>();
  const std::optional<smb::Domain>& domain = *stored;
  const int64_t now_unix_ns = wall_clock_.unix_ns();
  const auto retire = [&](smb::Shares& all) {
    if (all.domain && all.domain->has_expired_password(now_unix_ns)) all.domain->previous_password.clear();
    return Result<void>();
  };
  if (domain->has_expired_password(now_unix_ns)) CO_TRY(co_await catalog(cancel).change(retire));
  if (domain->is_change_due(now_unix_ns)) CO_TRY(co_await change(*domain, secrets, cancel));
  co_return Result<void>();
}

}  // namespace cairn::admin
