// What the files that encode the object layer's records share: the record types, and fields that several records have.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "control/sealed_message.h"
#include "object/header_setter.h"
#include "object/object_attributes.h"
#include "object/object_store.h"
#include "object/records/records.pb.h"

namespace cairn::object {

enum class RecordType : uint8_t {
  bucket = 1,
  object = 2,
  part_table = 3,
  upload = 4,
  part = 5,
  garbage = 6,
  session = 7,
  access_key = 8,
  session_counter = 9,
  config = 10,
  usage = 11,
  history = 12,
  event = 13,
  user = 14,
  secret = 15,
  conversion = 16,
  settled = 17,
  replication_mark = 18,
  replication_job = 19,
  version_origin = 20,
  key_server = 21,
  shared_data = 22,
};
inline constexpr uint8_t kRecordVersion = 1;
// Of a record with fields that the first release would ignore, such as an owner, a lock or an encryption key.
inline constexpr uint8_t kExtendedVersion = 3;
// Of a limited user, and of an access key with a policy. Earlier releases would ignore the limit.
inline constexpr uint8_t kLimitedVersion = 4;
// Of a record that names a data pool, a storage class, stripes or a first id.
inline constexpr uint8_t kPlacedVersion = 5;
// Of a user with groups, named policies or a login, of a service account, and of a key that expires.
// Also of a master key with versions.
inline constexpr uint8_t kIdentityVersion = 6;
// Of a record with a hold on shared data.
inline constexpr uint8_t kSharedVersion = 7;

inline std::string seal(RecordType type, const google::protobuf::MessageLite& message,
                        uint8_t version = kRecordVersion) {
  return control::seal_message(type, version, message);
}

template <typename Message>
Result<Message> unseal(RecordType type, std::string_view what, std::string_view bytes,
                       uint8_t newest = kRecordVersion) {
  return control::unseal_message<Message>(type, newest, what, bytes);
}

template <typename Enum>
Result<Enum> get_enum(uint32_t value, Enum last) {
  if (value <= static_cast<uint32_t>(last)) return static_cast<Enum>(value);
  return Error(Errc::unsupported, "a record has a value that this release doesn't know: upgrade it");
}

using Pairs = google::protobuf::RepeatedPtrField<proto::Pair>;
void set_pairs(Pairs& out, const std::map<std::string, std::string>& map);
std::map<std::string, std::string> get_pairs(const Pairs& in);

using StoredSetters = google::protobuf::RepeatedPtrField<proto::HeaderSetter>;
void set_header_setters(StoredSetters& out, const HeaderSetters& setters);
Result<HeaderSetters> get_header_setters(const StoredSetters& in);

void set_acl(proto::Acl& out, const access::Acl& acl);
Result<access::Acl> get_acl(const proto::Acl& in);

void set_quota(proto::Quota& out, const Quota& quota);
Quota get_quota(const proto::Quota& in);

void set_checksum(proto::Checksum& out, const Checksum& checksum);
Checksum get_checksum(const proto::Checksum& in);
void set_encryption(proto::Encryption& out, const Encryption& encryption);
Result<Encryption> get_encryption(const proto::Encryption& in);

void set_attributes(proto::Attributes& out, const Attributes& attributes);
Result<Attributes> get_attributes(const proto::Attributes& in);
// Whether they need kExtendedVersion.
bool is_extended(const Attributes& attributes);

}  // namespace cairn::object
