// The records of the object layer as C++ structures, and their bytes (records.proto inside control::seal). Decoding
// trusts nothing; errors: corrupt, unsupported (written by a newer release).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "object/index/index_range.h"
#include "object/object_store.h"
#include "object/records/data_id.h"

namespace cairn::object {

struct BucketRecord {
  Id128 id{};
  BucketInfo info{};
  // The rest only in the bucket's own group.
  uint64_t revision = 0;  // of its ConfigRecord; 0: it has none
  bool counted = false;   // its usage covers all keys, and not only those below the following
  std::string counted_below{};
  // In a later range of a split index, `id` is the range's, `info` has only the name, and commits must be planned with
  // the configuration of exactly `revision`.
  IndexRange range{};

  bool counts(std::string_view key) const { return counted || key < counted_below; }
  std::string encode() const;
  static Result<BucketRecord> decode(std::string_view bytes);
};

// See copies/holds.h.
struct DataHold {
  Id128 home{};  // the index range in whose group it is stored
  DataId id{};
};

struct SharedDataRecord {
  uint64_t holds = 0;
  std::vector<DataRef> runs{};

  std::string encode() const;
  static Result<SharedDataRecord> decode(std::string_view bytes);
};

struct ObjectRecord {
  DataRef data{};  // size: of the whole object. With parts, the id names the part table.
  std::string etag{};
  int64_t modified_unix_ns = 0;
  Attributes attributes{};
  std::optional<Checksum> checksum{};
  uint32_t part_count = 0;
  Id128 upload{};
  // Of the object's bytes, when they stand beside the record (small_data.h); none: they are in chunks.
  std::optional<uint32_t> beside_crc{};
  uint64_t sequence = 0;   // orders the versions of a key; 0: written without versioning
  bool versioned = false;  // the sequence is its version; otherwise it is the null version
  bool delete_marker = false;
  Encryption encryption{};
  VersionReplication replication{};
  std::optional<DataHold> hold{};  // the data is shared with copies

  VersionId version() const { return versioned ? sequence : kNullVersion; }
  // No other version has this id. Copies may have the same `data.id`.
  DataId own_id() const { return hold ? hold->id : data.id; }
  // Without the parts.
  ObjectInfo to_info(std::string key) const;
  std::string encode() const;
  static Result<ObjectRecord> decode(std::string_view bytes);
};

struct TablePart {
  uint32_t number = 0;
  DataRef data{};
  std::string etag{};
  std::optional<Checksum> checksum{};

  PartInfo to_info(int64_t modified_unix_ns) const {
    return {
        .number = number, .size = data.size, .etag = etag, .modified_unix_ns = modified_unix_ns, .checksum = checksum};
  }
};

// The parts of a multipart object, in order. 10,000 of them fit one batch.
struct PartTable {
  std::vector<TablePart> parts{};

  std::vector<DataRef> runs() const;

  // invalid_argument when parts have checksums of different algorithms.
  Result<std::string> encode() const;
  static Result<PartTable> decode(std::string_view bytes);
};

struct UploadRecord {
  ObjectStore::UploadOptions options{};
  int64_t initiated_unix_ns = 0;
  // The upload and its parts are in the bucket's usage. Those that an early release began are not.
  bool counted = false;

  std::string encode() const;
  static Result<UploadRecord> decode(std::string_view bytes);
};

struct PartRecord {
  DataRef data{};
  std::string etag{};
  int64_t modified_unix_ns = 0;
  std::optional<Checksum> checksum{};

  std::string encode() const;
  static Result<PartRecord> decode(std::string_view bytes);
};

// An item of a group's delete queue: what the reaper has to remove. Several may be set.
struct GarbageRecord {
  std::vector<DataRef> data{};
  Id128 bucket{};                  // of the following
  std::optional<DataId> table{};   // a part table: the data of its parts, then the table
  Id128 upload{};                  // an upload's part records,
  bool upload_data = false;        // with the data they name
  bool bucket_uploads = false;     // every upload of the bucket
  Id128 next_range{};              // of a removed bucket: this range of its index, and all that follow
  Id128 leased_at{};               // the bucket in whose group readers hold their leases; zero: in the queue's group
  std::optional<DataHold> hold{};  // is released, instead of deleting the data

  std::string encode() const;
  static Result<GarbageRecord> decode(std::string_view bytes);
};

struct SessionRecord {
  Id128 owner{};
  Id128 life{};
  int64_t opened_unix_ns = 0;

  std::string encode() const;
  static Result<SessionRecord> decode(std::string_view bytes);
};

// A ConfigRecord without a revision, for backups. Errors of encoding: too_large.
Result<std::string> encode_bucket_config(BucketConfig config);
Result<BucketConfig> decode_bucket_config(std::string_view bytes);

std::string encode_access_key(const ObjectStore::AccessKey& key);
Result<ObjectStore::AccessKey> decode_access_key(std::string_view bytes);

// The last session number given out.
std::string encode_session_counter(uint32_t last);
Result<uint32_t> decode_session_counter(std::string_view bytes);

}  // namespace cairn::object
