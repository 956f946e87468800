#include "kv/rocks_memtable.h"

#include <cstdint>
#include <cstring>

#include "base/endian.h"

namespace cairn::kv {
namespace {

// memtablerep.h makes the format part of the API: a varint length, the user's key, and a trailer with a type byte and
// a 56-bit sequence number. Newer versions of a key sort first.
class BytewiseEntryOrder final : public rocksdb::MemTableRep::KeyComparator {
 public:
  rocksdb::Slice decode_key(const char* entry) const override {
    const auto length = static_cast<uint8_t>(*entry);
    return length < 0x80 ? rocksdb::Slice(entry + 1, length) : decode_long_key(entry);
  }
  int operator()(const char* a, const char* b) const override { return compare(decode_key(a), decode_key(b)); }
  int operator()(const char* a, const rocksdb::Slice& b) const override { return compare(decode_key(a), b); }

 private:
  // The header declares a function for this, but the library need not export it.
  static rocksdb::Slice decode_long_key(const char* entry) {
    size_t length = 0;
    for (int shift = 0;; shift += 7) {
      const auto byte = static_cast<uint8_t>(*entry++);
      length |= size_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return {entry, length};
    }
  }

  static rocksdb::Slice user_key(rocksdb::Slice key) { return {key.data(), key.size() - sizeof(Le64)}; }

  static uint64_t sequence(rocksdb::Slice key) {
    Le64 trailer;
    std::memcpy(&trailer, key.data() + key.size() - sizeof(trailer), sizeof(trailer));
    return trailer.get() >> 8;
  }

  static int compare(rocksdb::Slice a, rocksdb::Slice b) {
    if (const int order = user_key(a).compare(user_key(b)); order != 0) return order;
    if (sequence(a) == sequence(b)) return 0;
    return sequence(a) > sequence(b) ? -1 : 1;
  }
};

// Keeps the name of its base, so that RocksDB's tools can load the stored options.
class BytewiseSkipListFactory final : public rocksdb::SkipListFactory {
 public:
  using SkipListFactory::CreateMemTableRep;
  rocksdb::MemTableRep* CreateMemTableRep(const rocksdb::MemTableRep::KeyComparator& /*order*/,
                                          rocksdb::Allocator* allocator, const rocksdb::SliceTransform* transform,
                                          rocksdb::Logger* logger) override {
    return SkipListFactory::CreateMemTableRep(order_, allocator, transform, logger);
  }

 private:
  BytewiseEntryOrder order_;
};

}  // namespace

std::shared_ptr<rocksdb::MemTableRepFactory> bytewise_memtable_factory() {
  return std::make_shared<BytewiseSkipListFactory>();
}

}  // namespace cairn::kv
