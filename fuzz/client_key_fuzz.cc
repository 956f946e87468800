// Key files, and the stored records of client keys. What parses survives a round trip.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "client_keys/key_store.h"
#include "control/sealed.h"
#include "srpc/key_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using cairn::client_keys::KeyRecord;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (const auto file = cairn::srpc::parse_credentials(bytes, "file"); file && file->client)
    ASSERT(cairn::srpc::ClientKey::parse(file->client->text())->text() == file->client->text());
  if (const auto record = KeyRecord::decode(cairn::control::seal(120, 1, bytes)))
    ASSERT(KeyRecord::decode(record->encode())->encode() == record->encode());
  return 0;
}
