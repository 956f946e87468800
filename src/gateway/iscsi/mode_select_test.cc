// MODE SELECT and READ DEFECT DATA as an initiator sees them, with the bytes of the sense data that point at a field.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "gateway/iscsi/testing/initiator.h"
#include "gateway/iscsi/testing/steps.h"

namespace cairn::iscsi {
namespace {

using testing::status_of;

class ModeSelect : public ::testing::Test {
 protected:
  static constexpr uint8_t kPageFormat = 0x10;
  static constexpr uint8_t kSavePages = 0x01;
  enum class Form : uint8_t { six, ten };

  ModeSelect() {
    EXPECT_TRUE(host_.login());
    host_.settle();
  }

  // "good", "conflict", or the sense and where its field pointer points.
  std::string select(const std::string& list, Form form = Form::six, uint8_t flags = kPageFormat) {
    const auto low = static_cast<uint8_t>(list.size());
    const auto high = static_cast<uint8_t>(list.size() >> 8);
    using Cdb = std::vector<uint8_t>;
    const Cdb cdb = form == Form::six ? Cdb{0x15, flags, 0, 0, low} : Cdb{0x55, flags, 0, 0, 0, 0, 0, high, low};
    host_.send(host_.command(cdb, ScsiCommandPdu::kWrite, static_cast<uint32_t>(list.size())), list);
    const auto reply = host_.next();
    if (status_of(reply) == 0) return "good";
    if (status_of(reply) == 0x18) return "conflict";
    const auto byte = [&](size_t at) { return static_cast<uint8_t>(reply.value().data.at(2 + at)); };
    const std::string sense = fmt::format("{:02x}/{:02x}/{:02x}", byte(2), byte(12), byte(13));
    if (byte(15) == 0) return sense;
    const char* where = byte(15) == 0x80 ? "list" : byte(15) == 0xc0 ? "CDB" : "?";
    return fmt::format("{} {} {}", sense, where, byte(16) * 256 + byte(17));
  }
  // With a block descriptor.
  std::string sense_6(uint8_t page) { return host_.read({0x1a, 0, page, 0, 255}, 255).value().data; }
  std::string sense_10(uint8_t page, bool long_lba) {
    return host_.read({0x5a, long_lba ? uint8_t{0x10} : uint8_t{0}, page, 0, 0, 0, 0, 0, 255}, 255).value().data;
  }
  static std::string with(std::string list, size_t at, const std::vector<uint8_t>& bytes) {
    for (const uint8_t byte : bytes) list.at(at++) = static_cast<char>(byte);
    return list;
  }

  testing::Rig rig_;
  testing::Initiator host_{rig_};
};

TEST_F(ModeSelect, TakesWhatModeSenseShows) {
  for (const uint8_t page : std::vector<uint8_t>{0x01, 0x08, 0x0a, 0x1c, 0x3f}) {
    SCOPED_TRACE(unsigned{page});
    EXPECT_EQ(select(sense_6(page)), "good");
    EXPECT_EQ(select(sense_10(page, false), Form::ten), "good");
    EXPECT_EQ(select(sense_10(page, true), Form::ten), "good");
    EXPECT_EQ(select(std::string(4, '\0') + sense_6(page).substr(12)), "good");  // as Linux sends it
  }
  EXPECT_EQ(select(""), "good");
}

TEST_F(ModeSelect, ChangesNoBitOfAnyPage) {
  for (const uint8_t page : std::vector<uint8_t>{0x01, 0x08, 0x0a, 0x1c}) {
    const std::string list = sense_6(page);
    for (size_t bit = size_t{14} * 8; bit < list.size() * 8; ++bit) {
      const auto other = static_cast<uint8_t>(list[bit / 8] ^ 1 << bit % 8);
      ASSERT_TRUE(select(with(list, bit / 8, {other})).starts_with("05/26/00 list")) << unsigned{page} << " " << bit;
    }
    EXPECT_EQ(sense_6(page), list);
  }
}

TEST_F(ModeSelect, PointsAtTheFieldThatIsWrong) {
  const std::string caching = sense_6(0x08);      // header, descriptor at 4, page at 12
  const std::string wide = sense_10(0x0a, true);  // descriptor at 8, page at 24
  struct Row {
    const char* name;
    std::string list;
    const char* outcome;
    Form form = Form::six;
  };
  const Row rows[] = {
      {"a write cache", with(caching, 14, {0x04}), "05/26/00 list 14"},
      {"descriptor sense", with(wide, 26, {0x24}), "05/26/00 list 26", Form::ten},
      {"the second byte of a field", with(caching, 17, {1}), "05/26/00 list 16"},
      {"the last byte of a long field", with(sense_6(0x1c), 23, {1}), "05/26/00 list 20"},
      {"the second page", caching + with(caching, 14, {0x04}).substr(12), "05/26/00 list 34"},
      {"a page that isn't", with(caching, 12, {0x19}), "05/26/00 list 12"},
      {"all pages", with(caching, 12, {0x3f}), "05/26/00 list 12"},
      {"a subpage", with(caching, 12, {0x48}), "05/26/00 list 12"},
      {"PS, which is reserved", with(caching, 12, {0x88}), "good"},
      {"a shorter page", with(caching, 13, {10}), "05/26/00 list 13"},
      {"a page longer than the list", with(caching, 13, {255}), "05/26/00 list 13"},
      {"a type of medium", with(caching, 1, {1}), "05/26/00 list 1"},
      {"a type of medium, 10", with(wide, 2, {1}), "05/26/00 list 2", Form::ten},
      {"half a descriptor", with(caching, 3, {4}), "05/26/00 list 3"},
      {"a long descriptor without LONGLBA", with(wide, 4, {0}), "05/26/00 list 6", Form::ten},
      {"descriptors beyond the list", with(wide, 6, {0xff, 0xf0}), "05/1a/00", Form::ten},
      {"another capacity", with(caching, 7, {1}), "05/26/00 list 4"},
      {"another capacity, long", with(wide, 8, {1}), "05/26/00 list 8", Form::ten},
      {"the capacity as it is", with(caching, 4, {0, 0, 0, 0}), "good"},
      {"the largest capacity", with(caching, 4, {0xff, 0xff, 0xff, 0xff}), "good"},
      {"the largest capacity, long", with(wide, 8, std::vector<uint8_t>(8, 0xff)), "good", Form::ten},
      {"other blocks", with(caching, 10, {0x10}), "05/26/00 list 9"},
      {"other blocks, long", with(wide, 22, {0x10}), "05/26/00 list 20", Form::ten},
  };
  for (const Row& row : rows) EXPECT_EQ(select(row.list, row.form), row.outcome) << row.name;
}

TEST_F(ModeSelect, AListMayEndOnlyBetweenItsParts) {
  const std::string six = sense_6(0x08);
  for (size_t size = 1; size < six.size(); ++size) {
    EXPECT_EQ(select(six.substr(0, size)), size == 12 ? "good" : "05/1a/00") << size;
  }
  const std::string ten = sense_10(0x08, true);
  for (size_t size = 1; size < ten.size(); ++size) {
    EXPECT_EQ(select(ten.substr(0, size), Form::ten), size == 24 ? "good" : "05/1a/00") << size;
  }
}

TEST_F(ModeSelect, SavesNothingAndHasNoFormatOfItsOwn) {
  const std::string list = sense_6(0x08);
  EXPECT_EQ(select(list, Form::six, kPageFormat | kSavePages), "05/24/00 CDB 1");
  EXPECT_EQ(select("", Form::ten, kPageFormat | kSavePages), "05/24/00 CDB 1");
  EXPECT_EQ(select(list, Form::six, 0), "05/24/00 CDB 1");
  EXPECT_EQ(select(list.substr(0, 12), Form::six, 0), "good");  // no page, so no format
}

TEST_F(ModeSelect, DoesNotLiftTheProtectionOfAReadOnlyVolume) {
  const std::string writable = sense_6(0x0a);
  block::VolumeInfo info = rig_.volumes[0]->info();
  info.read_only = true;
  rig_.volumes[0] = std::make_shared<block::MemoryVolume>(rig_.loop, *rig_.pool, info);
  rig_.export_volumes({});
  for (int i = 0; i < 3; ++i) host_.settle();
  EXPECT_EQ(select(sense_6(0x0a)), "good");
  EXPECT_EQ(select(writable), "05/26/00 list 16");
}

TEST_F(ModeSelect, ConflictsWithAReservationThatLetsOthersRead) {
  const std::string six = sense_6(0x08);
  const std::string ten = sense_10(0x08, false);
  testing::Initiator other(rig_);
  other.isid = 2;
  ASSERT_TRUE(other.login());
  other.settle();
  const auto reserve_out = [&](uint8_t action, uint8_t type, size_t key_at) {
    other.send(other.command({0x5f, action, type, 0, 0, 0, 0, 0, 24}, ScsiCommandPdu::kWrite, 24),
               with(std::string(24, '\0'), key_at, {7}));
    return status_of(other.next());
  };
  ASSERT_EQ(reserve_out(0, 0, 15), 0U);  // REGISTER
  ASSERT_EQ(reserve_out(1, 1, 7), 0U);   // RESERVE, write exclusive
  EXPECT_EQ(select(six), "conflict");
  EXPECT_EQ(select(ten, Form::ten), "conflict");
}

TEST_F(ModeSelect, IsAmongTheSupportedOperationCodes) {
  const auto usage = [&](uint8_t opcode) {
    return host_.read({0xa3, 0x0c, 1, opcode, 0, 0, 0, 0, 0, 255}, 255).value().data;
  };
  EXPECT_EQ(usage(0x15), std::string("\0\x03\0\x06\x15\x11\0\0\xff\0", 10));
  EXPECT_EQ(usage(0x55), std::string("\0\x03\0\x0a\x55\x11\0\0\0\0\0\xff\xff\0", 14));
}

TEST(ReadDefectData, TheListsThatAreAskedForAreEmpty) {
  testing::Rig rig;
  testing::Initiator host(rig);
  ASSERT_TRUE(host.login());
  host.settle();
  EXPECT_EQ(host.read({0x37, 0, 0x0b, 0, 0, 0, 0, 0, 64}, 64).value().data, std::string("\0\x0b\0\0", 4));
  EXPECT_EQ(host.read({0xb7, 0x1d, 0, 0, 0, 0, 0, 0, 0, 64}, 64).value().data, std::string("\0\x1d\0\0\0\0\0\0", 8));
  EXPECT_EQ(testing::sense_of(host.read({0x37, 0, 0x07, 0, 0, 0, 0, 0, 64}, 64)), (testing::Sense{5, 0x2400}));
}

}  // namespace
}  // namespace cairn::iscsi
