#include "file/leader/lost_mappings.h"

#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

// A file that both shrinks and grows during a count can seem to lack something.
constexpr int kCountsOfAShortFile = 3;

uint64_t allocated_by(const Inode& inode) { return inode.attributes.allocated; }
uint64_t allocated_by(const Mapping& mapping) { return mapping.allocated(); }

template <typename Record>
Task<Result<uint64_t>> sum_allocated(const RecordScan* scan, std::string prefix, uint32_t snapshot) {
  uint64_t sum = 0;
  for (std::string begin : {prefix, keys::kHistory + prefix}) {
    const std::string end = kv::prefix_end(begin);
    for (bool more = true; more;) {
      CO_TRY(const kv::ScanResult page, co_await (*scan)(begin, end));
      for (const kv::KeyValue& item : page.items) {
        if (!snapshot_has(snapshot, item)) continue;
        CO_TRY(const Record record, unseal_record<Record>(item.value));
        sum += allocated_by(record);
      }
      more = page.more;
      if (more) begin = page.items.back().key + '\0';
    }
    if (snapshot == 0) break;
  }
  co_return sum;
}

}  // namespace

bool snapshot_has(uint32_t snapshot, const kv::KeyValue& record) {
  const bool is_live = record.key.front() != keys::kHistory;
  if (snapshot == 0) return is_live;
  return epoch_of_record(record.value).value_or(0) <= snapshot && (is_live || snapshot < keys::replaced_in(record.key));
}

Task<Result<bool>> has_lost_mappings(RecordScan scan, Node file) {
  for (int count = 0; count < kCountsOfAShortFile; ++count) {
    CO_TRY(const uint64_t before, co_await sum_allocated<Inode>(&scan, keys::inode(file.inode), file.snapshot));
    CO_TRY(const uint64_t mapped,
           co_await sum_allocated<Mapping>(&scan, keys::numbered(keys::kMapping, file.inode), file.snapshot));
    if (mapped >= before) co_return false;
    CO_TRY(const uint64_t after, co_await sum_allocated<Inode>(&scan, keys::inode(file.inode), file.snapshot));
    if (mapped >= after) co_return false;
  }
  co_return true;
}

}  // namespace cairn::file
