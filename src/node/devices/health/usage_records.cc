#include "node/devices/health/usage_records.h"
#include "base/decimal.h"

#include <string>
#include <vector>

namespace cairn::node {
namespace {

std::string used_key(Id128 device) { return "used/" + device.to_string(); }

}  // namespace

Task<void> UsageRecords::update() {
  if (devices_.count() < 2) co_return;  // without its only device no node starts
  bool changed = false;
  // By number: devices come and go meanwhile.
  for (size_t i = 0; i < devices_.open().size(); ++i) {
    const Id128 id = devices_.open()[i]->info.device;
    const uint64_t used = (co_await devices_.condition_of(id)).used_bytes;
    const auto before = noted_bytes_.find(id);
    // Only people will read it, so a new one is worth a flush when it has changed by a tenth.
    if (before != noted_bytes_.end() && used / 10 * 9 <= before->second && before->second / 10 * 9 <= used) continue;
    const std::vector<kv::Mutation> note{{used_key(id), std::to_string(used)}};
    if (!store_.write(note)) continue;
    noted_bytes_[id] = used;
    changed = true;
  }
  if (changed) (void)co_await store_.flush();
}

Task<std::optional<uint64_t>> UsageRecords::last_bytes_of(Id128 device) const {
  const auto noted = co_await store_.get(used_key(device));
  if (!noted || !*noted) co_return std::nullopt;
  co_return parse_decimal(**noted).value_or(0);
}

}  // namespace cairn::node
