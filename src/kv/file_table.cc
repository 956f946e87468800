#include "kv/file_table.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include "base/crc32c.h"
#include "base/endian.h"

namespace cairn::kv {
namespace {

// Followed by the extents of both copies of the table.
struct RootHeader {
  static constexpr std::array<char, 8> kMagic = {'C', 'A', 'I', 'R', 'N', 'F', 'S', 'R'};
  static constexpr uint32_t kVersion = 1;

  std::array<char, 8> magic{};
  Le32 crc;    // of what follows this field
  Le32 bytes;  // of header and extents
  Le32 version;
  Le32 table_crc;
  Id128 device;
  Le64 generation;
  Le64 table_bytes;
};
static_assert(sizeof(RootHeader) == 56);
constexpr size_t kRootCrcStart = offsetof(RootHeader, bytes);

constexpr const char* kRedundancyFile = "REDUNDANCY";

// LEB128.
void put_number(std::string& out, uint64_t number) {
  for (; number >= 0x80; number >>= 7) out += static_cast<char>(number | 0x80);
  out += static_cast<char>(number);
}

void put_text(std::string& out, std::string_view text) {
  put_number(out, text.size());
  out += text;
}

void put_extents(std::string& out, const DeviceExtents& extents) {
  put_number(out, extents.size());
  for (const DeviceExtent& extent : extents) {
    put_number(out, extent.offset / kExtentUnitBytes);
    put_number(out, extent.length / kExtentUnitBytes);
  }
}

// After the first malformed field, all fields are empty.
class FieldParser {
 public:
  explicit FieldParser(std::string_view bytes) : rest_(bytes) {}

  bool failed() const { return failed_; }
  bool consumed_all() const { return !failed_ && rest_.empty(); }

  uint64_t number() {
    uint64_t value = 0;
    for (int shift = 0; shift < 64 && !rest_.empty() && !failed_; shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return value;
    }
    failed_ = true;
    return 0;
  }

  std::string text() {
    const uint64_t size = number();
    failed_ |= size > rest_.size();
    if (failed_) return {};
    std::string value(rest_.substr(0, size));
    rest_.remove_prefix(size);
    return value;
  }

  DeviceExtents extents() {
    constexpr uint64_t kMaxUnits = uint64_t{1} << 46;
    DeviceExtents list;
    for (uint64_t count = number(); count > 0; --count) {
      const uint64_t first = number();
      const uint64_t units = number();
      failed_ |= units == 0 || units > kMaxUnits || first > kMaxUnits;
      if (failed_) return {};
      list.push_back({first * kExtentUnitBytes, units * kExtentUnitBytes});
    }
    return list;
  }

 private:
  std::string_view rest_;
  bool failed_ = false;
};

std::string encode_root(const TableRoot& root) {
  std::string bytes(sizeof(RootHeader), '\0');
  for (const DeviceExtents& copy : root.copies) put_extents(bytes, copy);
  RootHeader header{.magic = RootHeader::kMagic,
                    .crc = 0,
                    .bytes = static_cast<uint32_t>(bytes.size()),
                    .version = RootHeader::kVersion,
                    .table_crc = root.table_crc,
                    .device = root.device,
                    .generation = root.generation,
                    .table_bytes = root.table_bytes};
  std::memcpy(bytes.data(), &header, sizeof header);
  header.crc = crc32c(bytes.data() + kRootCrcStart, bytes.size() - kRootCrcStart);
  std::memcpy(bytes.data(), &header, sizeof header);
  return bytes;
}

Result<TableRoot> decode_root(std::string_view slot, Id128 device) {
  RootHeader header;
  std::memcpy(&header, slot.data(), sizeof header);
  if (header.magic != RootHeader::kMagic || header.bytes < sizeof header || header.bytes > slot.size() ||
      header.crc != crc32c(slot.data() + kRootCrcStart, header.bytes - kRootCrcStart)) {
    return Errc::corrupt;
  }
  if (header.version != RootHeader::kVersion) {
    return Error(Errc::unsupported, "its metadata store was written by a newer release: upgrade this node");
  }
  TableRoot root{.device = header.device,
                 .generation = header.generation,
                 .table_bytes = header.table_bytes,
                 .table_crc = header.table_crc};
  FieldParser parser(slot.substr(sizeof header, header.bytes - sizeof header));
  for (DeviceExtents& copy : root.copies) {
    copy = parser.extents();
    if (total_bytes(copy) < root.table_bytes) return Errc::corrupt;
  }
  if (!parser.consumed_all() || root.device != device) return Errc::corrupt;
  return root;
}

// Only the pages that the root takes, so that an unreadable page behind them does no harm.
Result<TableRoot> read_slot(RawDevice& device, uint64_t slot, Id128 id) {
  const PageBuffer first(kDevicePageBytes);
  TRY(device.read(slot, first.span()));
  RootHeader header;
  std::memcpy(&header, first.span().data(), sizeof header);
  if (header.bytes <= kDevicePageBytes || header.bytes > TableRoot::kSlotBytes) return decode_root(first.view(), id);
  const PageBuffer all(header.bytes);
  TRY(device.read(slot, all.span()));
  return decode_root(all.view(), id);
}

Result<std::string> read_table_copy(RawDevice& device, const TableRoot& root, const DeviceExtents& copy) {
  const PageBuffer pages(root.table_bytes);
  TRY(read_extents(device, copy, 0, pages.span()));
  std::string bytes(pages.view().substr(0, root.table_bytes));
  if (crc32c(bytes.data(), bytes.size()) == root.table_crc) return bytes;
  return Error(Errc::corrupt, "both copies of the file table of its metadata store are corrupt");
}

void put_file(std::string& out, std::string_view name, const FileEntry& file) {
  put_text(out, name);
  put_number(out, file.size);
  put_text(out, file.tail);
  put_extents(out, file.extents);
}

FileEntry pack_redundancy(const FileTable& table, uint64_t generation) {
  FileEntry packed;
  put_number(packed.tail, generation);
  for (const auto& [name, file] : table.files) {
    const Redundancy& redundancy = file.redundancy;
    put_number(packed.tail, std::to_underlying(redundancy.kind));
    put_number(packed.tail, redundancy.extents.size());
    put_number(packed.tail, redundancy.crcs.size());
    for (const uint32_t crc : redundancy.crcs) put_number(packed.tail, crc);
    packed.extents.insert(packed.extents.end(), redundancy.extents.begin(), redundancy.extents.end());
  }
  packed.size = packed.tail.size();
  return packed;
}

// False if it is malformed.
bool unpack_redundancy(const FileEntry& packed, uint64_t generation, FileTable& table) {
  FieldParser parser(packed.tail);
  if (parser.number() != generation) return true;
  std::span<const DeviceExtent> rest = packed.extents;
  for (auto& [name, file] : table.files) {
    const uint64_t kind = parser.number();
    const uint64_t extents = parser.number();
    if (kind > std::to_underlying(Redundancy::Kind::parity) || extents > rest.size()) return false;
    Redundancy& redundancy = file.redundancy;
    redundancy.kind = static_cast<Redundancy::Kind>(kind);
    redundancy.extents.assign(rest.begin(), rest.begin() + static_cast<ptrdiff_t>(extents));
    rest = rest.subspan(extents);
    for (uint64_t count = parser.number(); count > 0 && !parser.failed(); --count) {
      redundancy.crcs.push_back(static_cast<uint32_t>(parser.number()));
    }
    if (kind == 0 ? !redundancy.crcs.empty() : !redundancy.fits(file.bytes_in_extents())) return false;
  }
  return parser.consumed_all() && rest.empty();
}

}  // namespace

std::string FileTable::encode(uint64_t generation) const {
  std::string bytes;
  put_extents(bytes, owned);
  put_number(bytes, files.size() + 1);
  for (const auto& [name, file] : files) put_file(bytes, name, file);
  put_file(bytes, kRedundancyFile, pack_redundancy(*this, generation));
  return bytes;
}

Result<FileTable> FileTable::decode(std::string_view bytes, uint64_t generation) {
  const Error malformed(Errc::corrupt, "the file table of its metadata store is malformed");
  FieldParser parser(bytes);
  FileTable table{.owned = parser.extents(), .files = {}};
  for (uint64_t count = parser.number(); count > 0 && !parser.failed(); --count) {
    std::string name = parser.text();
    FileEntry file{.size = parser.number(), .tail = parser.text(), .extents = parser.extents()};
    if (file.tail.size() > file.size || file.bytes_in_extents() > total_bytes(file.extents)) return malformed;
    if (!table.files.emplace(std::move(name), std::move(file)).second) return malformed;
  }
  if (!parser.consumed_all()) return malformed;
  const auto packed = table.files.extract(kRedundancyFile);
  if (!packed.empty() && !unpack_redundancy(packed.mapped(), generation, table)) return malformed;
  return table;
}

Result<void> erase_roots(RawDevice& device, uint64_t spare_slot) {
  const PageBuffer zeroes = PageBuffer::copy_of(std::string(kDevicePageBytes, '\0'));
  for (const auto& pair : TableRoot::kSlots) {
    for (const uint64_t slot : pair) TRY(device.write(slot, zeroes.span()));
  }
  if (spare_slot != 0) TRY(device.write(spare_slot, zeroes.span()));
  return device.flush();
}

Result<void> write_table(RawDevice& device, const TableRoot& root, std::string_view table, uint64_t spare_slot) {
  const PageBuffer root_pages = PageBuffer::copy_of(encode_root(root));
  if (root_pages.span().size() > TableRoot::kSlotBytes) {
    return Error(Errc::too_large, "the file table of the metadata store is too fragmented");
  }
  const PageBuffer table_pages = PageBuffer::copy_of(table);
  for (const DeviceExtents& copy : root.copies) TRY(write_extents(device, copy, 0, table_pages.span()));
  TRY(device.flush());
  for (const uint64_t slot : TableRoot::kSlots[root.generation % 2]) TRY(device.write(slot, root_pages.span()));
  if (spare_slot != 0) TRY(write_spare_root(device, root, spare_slot));
  return device.flush();
}

Result<void> restore_root(RawDevice& device, const TableRoot& root) {
  const PageBuffer pages = PageBuffer::copy_of(encode_root(root));
  for (const uint64_t slot : TableRoot::kSlots[root.generation % 2]) TRY(device.write(slot, pages.span()));
  return device.flush();
}

Result<void> write_spare_root(RawDevice& device, const TableRoot& root, uint64_t slot) {
  std::string bytes = encode_root(root);
  // An outdated root must not stay.
  if (bytes.size() > TableRoot::kSpareSlotBytes) bytes.assign(kDevicePageBytes, '\0');
  return device.write(slot, PageBuffer::copy_of(bytes).span());
}

Result<TableRoot> read_spare_root(RawDevice& device, Id128 id, uint64_t slot) {
  return slot == 0 ? Error(Errc::not_found) : read_slot(device, slot, id);
}

Result<TableRoot> read_root(RawDevice& device, Id128 id) {
  std::optional<TableRoot> newest;
  for (const auto& pair : TableRoot::kSlots) {
    std::optional<Error> unreadable;
    bool intact = false;
    for (const uint64_t slot : pair) {
      auto root = read_slot(device, slot, id);
      if (root.code() == Errc::io_error) unreadable = root.error();
      if (root.code() == Errc::unsupported) return root;
      intact |= root.has_value();
      if (root && (!newest || root->generation > newest->generation)) newest = *std::move(root);
    }
    // The slot that can't be read may hold the newest root.
    if (unreadable && !intact) return *std::move(unreadable);
  }
  if (newest) return *std::move(newest);
  return Error(Errc::corrupt, "all copies of the root of its metadata store are corrupt");
}

Result<FileTable> read_table(RawDevice& device, const TableRoot& root) {
  Result<std::string> bytes = read_table_copy(device, root, root.copies[0]);
  if (!bytes) bytes = read_table_copy(device, root, root.copies[1]);
  if (!bytes) return std::move(bytes).error();
  return FileTable::decode(*bytes, root.generation);
}

uint64_t count_bad_copies(RawDevice& device, const TableRoot& root) {
  uint64_t bad = 0;
  for (const DeviceExtents& copy : root.copies) bad += read_table_copy(device, root, copy) ? 0 : 1;
  for (uint64_t generation = std::max<uint64_t>(root.generation - 1, 1); generation <= root.generation; ++generation) {
    for (const uint64_t slot : TableRoot::kSlots[generation % 2]) bad += read_slot(device, slot, root.device) ? 0 : 1;
  }
  return bad;
}

}  // namespace cairn::kv
