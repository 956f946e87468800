#include "file/snapshots/stored_records.h"

#include <string>
#include <utility>

#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

Task<Result<kv::ScanResult>> read_stored_page(client::Client* client, Id128 file_system, std::string begin,
                                              std::string end, client::CallContext context) {
  if (context.cancel.cancelled()) co_return Error(context.cancel.reason());
  const std::string prefix = keys::prefix(file_system);
  kv::ScanOptions options{.begin = prefix + begin, .end = prefix + end, .max_items = 512};
  CO_TRY(auto page, co_await client->kv_scan(client->group_of_key(file_system), std::move(options), context));
  for (kv::KeyValue& item : page.items) item.key.erase(0, prefix.size());
  co_return page;
}

}  // namespace

RecordScan stored_records(client::Client& client, Id128 file_system, client::CallContext context) {
  return [&client, file_system, context](std::string begin, std::string end) {
    return read_stored_page(&client, file_system, std::move(begin), std::move(end), context);
  };
}

Task<Result<LabelsOfSnapshots>> read_snapshot_labels(RecordScan records) {
  LabelsOfSnapshots all;
  const std::string prefix(1, keys::kSnapshotLabels);
  for (std::string begin = prefix;;) {
    CO_TRY(const kv::ScanResult page, co_await records(begin, kv::prefix_end(prefix)));
    for (const kv::KeyValue& item : page.items) {
      CO_TRY(const SnapshotLabels labels, unseal_record<SnapshotLabels>(item.value));
      for (const Label& label : labels.list) all[keys::number_at<8>(item.key, 1)].emplace(label.name, label.value);
    }
    if (!page.more) co_return all;
    begin = page.items.back().key + '\0';
  }
}

}  // namespace cairn::file
