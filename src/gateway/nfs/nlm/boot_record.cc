#include "gateway/nfs/nlm/boot_record.h"

#include <utility>

#include "control/sealed.h"
#include "file/codec.h"

namespace cairn::nfs::nlm {
namespace {

constexpr const char* kBootPrefix = "H/nsm/";
constexpr uint8_t kBootType = 92;
constexpr uint8_t kBootVersion = 1;

std::string seal_boot(const BootRecord& record) { return control::seal(kBootType, kBootVersion, file::encode(record)); }

}  // namespace

void BootRecord::observe(const DaemonStatus& status) {
  // Both get a random port when they start, unless their ports are fixed.
  const bool only_statd_restarted =
      status.lockd_port != 0 && status.lockd_port == last.lockd_port && status.statd_port != last.statd_port;
  if (status.state < last.state || (status.state > last.state && !only_statd_restarted)) first_state = status.state;
  last = status;
}

Task<file::FsResult<std::optional<BootRecord>>> load_boot_record(client::Client& client, std::string address,
                                                                 client::CallContext context) {
  const auto value = co_await client.kv_get(client.system_group(), kBootPrefix + address, context);
  if (!value) co_return file::status_of(value.error());
  if (!*value) co_return std::optional<BootRecord>();
  const Result<std::string_view> bytes = control::unseal(kBootType, kBootVersion, "NSM client", **value);
  BootRecord record;
  if (!bytes || !file::decode(*bytes, record)) co_return file::Status::io_error;
  co_return std::optional(std::move(record));
}

Task<file::FsResult<BootRecord>> update_boot_record(client::Client& client, std::string address,
                                                    std::function<void(BootRecord&)> edit,
                                                    client::CallContext context) {
  const std::string key = kBootPrefix + address;
  for (;;) {
    CO_TRY(const std::optional<BootRecord> stored, co_await load_boot_record(client, address, context));
    BootRecord record = stored.value_or(BootRecord());
    const std::string before = seal_boot(record);
    edit(record);
    const std::string after = seal_boot(record);
    if (after == before) co_return record;
    kv::Batch batch{.conditions = {{key, kv::Condition::Kind::absent, ""}}, .mutations = {{key, after}}};
    if (stored) batch.conditions = {{key, kv::Condition::Kind::equals, before}};
    const Result<void> written =
        co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
    if (written) co_return record;
    if (written.code() != Errc::condition_failed) co_return file::status_of(written.error());
  }
}

}  // namespace cairn::nfs::nlm
