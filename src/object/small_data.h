// Small objects: their bytes stand in the bucket's group, beside the record and in a key of their own, which the same
// batch writes and deletes. A chunk takes at least 64 KiB of a device and a write of its own; this takes neither.
//
//   o/ bucket key    record: size, etag, ..., the data's name and CRC32C
//   d/ bucket data   the bytes
//
// Nobody who lists, or looks at a record, carries them along. A reader has all of them before the first is sent, so it
// needs neither lease nor grace. docs/decisions has what was rejected, and why this size.
#pragma once

#include <string>

#include "mem/pool.h"
#include "object/object_store.h"
#include "object/records.h"

namespace cairn::object {

// The largest object that is kept so.
inline constexpr size_t kSmallObjectBytes = 16 * 1024;

std::string pack_small_data(mem::Pool& pool, const mem::BufChain& data);
uint32_t small_data_crc(std::string_view bytes);
// corrupt: they aren't what the record says.
Result<void> check_small_data(const ObjectRecord& record, std::string_view bytes);

class SmallReader final : public Reader {
 public:
  // Of the object's bytes those in `range`.
  SmallReader(mem::Pool& pool, ObjectInfo info, std::string bytes, ByteRange range, CancelToken cancel)
      : pool_(pool),
        info_(std::move(info)),
        bytes_(std::move(bytes)),
        position_(range.offset),
        end_(range.offset + range.length),
        cancel_(cancel) {}

  const ObjectInfo& info() const override { return info_; }
  Task<Result<mem::BufChain>> next() override;
  void pause(size_t unused_bytes) override { position_ -= unused_bytes; }

 private:
  mem::Pool& pool_;
  ObjectInfo info_;
  std::string bytes_;
  size_t position_;
  size_t end_;
  CancelToken cancel_;
};

}  // namespace cairn::object
