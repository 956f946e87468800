#include "file/salvage/stored_file.h"

#include <algorithm>

#include "client/pagers.h"
#include "engine/geometry.h"
#include "file/leader/keys.h"
#include "file/leader/lost_mappings.h"
#include "file/leader/records.h"
#include "kv/prefix_store.h"

namespace cairn::file {

Task<Result<void>> visit_records(FileClient& files, Id128 file_system, std::string prefix, RecordVisitor visit,
                                 CancelToken cancel) {
  client::Client& client = files.client();
  const std::string root = keys::prefix(file_system);
  for (const bool is_history : {false, true}) {
    std::string begin = root;
    if (is_history) begin += keys::kHistory;
    begin += prefix;
    const kv::ScanOptions range{.begin = begin, .end = kv::prefix_end(begin)};
    for (client::KeyPager pages(client, client.group_of_key(file_system), range); pages.more();) {
      co_await files.loop().yield();
      if (cancel.cancelled()) co_return Error(cancel.reason());
      CO_TRY(auto records, co_await pages.next({}));
      for (kv::KeyValue& record : records) {
        record.key.erase(0, root.size());
        CO_TRY(visit(keys::live_key(record.key), record));
      }
    }
  }
  co_return Result<void>{};
}

Task<Result<StoredFile>> StoredFile::load(FileClient& files, Id128 file_system, Node node, CancelToken cancel) {
  StoredFile file;
  uint64_t mapped_chunks = 0;
  const auto see_inode = [&](std::string_view /*key*/, const kv::KeyValue& record) -> Result<void> {
    if (!snapshot_has(node.snapshot, record)) return {};
    TRY(const Inode inode, unseal_record<Inode>(record.value));
    file.attributes = inode.attributes;
    mapped_chunks = std::min(inode.chunks, inode.cut);
    return {};
  };
  CO_TRY(co_await visit_records(files, file_system, keys::inode(node.inode), see_inode, cancel));
  const auto see_mapping = [&](std::string_view key, const kv::KeyValue& record) -> Result<void> {
    const uint64_t index = keys::number_at<8>(key, 9);
    if (index >= mapped_chunks || !snapshot_has(node.snapshot, record)) return {};
    TRY(const Mapping mapping, unseal_record<Mapping>(record.value));
    if (mapping.length > 0)
      file.extents[index * engine::kChunkBytes] = {mapping.chunk, mapping.length, mapping.allocated()};
    return {};
  };
  CO_TRY(co_await visit_records(files, file_system, keys::numbered(keys::kMapping, node.inode), see_mapping, cancel));
  co_return file;
}

}  // namespace cairn::file
