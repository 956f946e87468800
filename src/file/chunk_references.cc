#include "file/chunk_references.h"

#include <array>
#include <string>

#include "client/pagers.h"
#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

Task<Result<void>> find_references_of(client::Client& client, engine::GroupId group, std::string prefix,
                                      const std::function<void(engine::ChunkId)>& see, CancelToken cancel) {
  // In the order in which a reference moves. Snapshots read by the history, which can outlive the loss of a Retained
  // record.
  const std::array kinds{std::string{keys::kCopy}, std::string{keys::kMapping},
                         std::string{keys::kHistory, keys::kMapping}, std::string{keys::kRetained},
                         std::string{keys::kGarbage}};
  for (const std::string& kind : kinds) {
    const kv::ScanOptions range{.begin = prefix + kind, .end = kv::prefix_end(prefix + kind)};
    for (client::KeyPager pages(client, group, range, client::KeyPager::End::empty_page); pages.more();) {
      CO_TRY(const auto items, co_await pages.next({}));
      if (cancel.cancelled()) co_return Error(cancel.reason());
      for (const kv::KeyValue& item : items) {
        if (kind.back() == keys::kMapping) {
          CO_TRY(const Mapping mapping, unseal_record<Mapping>(item.value));
          see(mapping.chunk);
        } else {
          see(keys::trailing_id(item.key));
        }
      }
    }
  }
  co_return Result<void>{};
}

}  // namespace

Task<Result<std::vector<Id128>>> file_systems_in(client::Client& client, engine::GroupId group) {
  std::vector<Id128> ids;
  const kv::ScanOptions range{.begin = std::string(keys::kFileSystems),
                              .end = kv::prefix_end(keys::kFileSystems),
                              .max_items = 1,
                              .keys_only = true};
  for (client::KeyPager pages(client, group, range, client::KeyPager::End::empty_page); pages.more();) {
    CO_TRY(const auto items, co_await pages.next({}));
    if (items.empty()) break;
    const std::string prefix = items.front().key.substr(0, keys::prefix({}).size());
    // A bucket's table of index ranges has the same prefix, and its values are bare ids.
    CO_TRY(const auto header, co_await client.kv_get(group, prefix + std::string(keys::kHeader), {}));
    if (header && header->size() != sizeof(Id128)) ids.push_back(keys::trailing_id(prefix));
    pages.skip_to(kv::prefix_end(prefix));
  }
  co_return ids;
}

Task<Result<void>> find_chunk_references(client::Client& client, engine::GroupId group,
                                         std::function<void(engine::ChunkId)> see, CancelToken cancel) {
  CO_TRY(const auto ids, co_await file_systems_in(client, group));
  for (const Id128& id : ids) CO_TRY(co_await find_references_of(client, group, keys::prefix(id), see, cancel));
  co_return Result<void>{};
}

}  // namespace cairn::file
