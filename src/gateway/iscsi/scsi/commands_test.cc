// Commands at a logical unit, without a transport.
#include <gtest/gtest.h>

#include <array>
#include <cstring>
#include <memory>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "block/testing/memory_volume.h"
#include "gateway/iscsi/scsi/command.h"
#include "gateway/iscsi/scsi/naa.h"
#include "mem/arena.h"
#include "reactor/scope.h"
#include "reactor/testing/test_loop.h"

namespace cairn::scsi {
namespace {

constexpr uint64_t kVolumeBytes = 8 << 20;
const std::vector<uint8_t> kCopy = {0x83, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 108};

class ScsiCommands : public ::testing::Test {
 protected:
  ScsiCommands() : arena_(*mem::Arena::create(size_t{16} << 20)), pool_(loop_, registry_, arena_.memory(), 0) {
    block::Target target{.name = "disks"};
    for (const uint32_t number : {1U, 2U}) {
      block::VolumeInfo info{.id = {}, .name = "v", .bytes = kVolumeBytes};
      info.id.bytes.fill(static_cast<uint8_t>(number));
      volumes_.push_back(std::make_shared<block::MemoryVolume>(loop_, pool_, info));
      target.volumes[number] = volumes_.back();
    }
    nexus_.emplace(Nexus::Names{.initiator_port = "iqn.a,i,0x000000000001"},
                   std::make_shared<const block::Target>(std::move(target)), paths_);
    (void)nexus_->take_attention(0);
    (void)nexus_->take_attention(1);
  }

  // What the initiator sends and gets.
  struct Answer {
    Status status;
    unsigned sense;  // key, code and qualifier: 0x52400
    std::optional<uint32_t> information;
    std::string data;
  };
  Answer give(std::vector<uint8_t> bytes, const std::string& out = {}, uint32_t lun = 0) {
    Cdb cdb;
    std::copy(bytes.begin(), bytes.end(), cdb.bytes.begin());
    Admission admission = admit(*nexus_, lun, cdb, out.size());
    if (admission.command == nullptr) return answer_of(admission.refusal);
    Call call{.nexus = *nexus_,
              .lun = lun,
              .volume = nexus_->volume(lun),
              .cdb = cdb,
              .data_out = chain_of(out),
              .pool = pool_,
              .context = {.cancel = aborted_}};
    return answer_of(loop_.run(admission.command->handler, std::ref(call)));
  }
  static Answer answer_of(const Reply& reply) {
    Answer answer{reply.status,
                  static_cast<unsigned>(reply.sense.key) << 16 | reply.sense.code,
                  reply.sense.information,
                  {reply.parameters.begin(), reply.parameters.end()}};
    reply.data.for_each([&](std::span<const std::byte> piece) {
      answer.data.append(reinterpret_cast<const char*>(piece.data()), piece.size());
    });
    return answer;
  }
  mem::BufChain chain_of(const std::string& text) {
    if (text.empty()) return {};
    mem::Buf buf = *pool_.try_alloc(text.size());
    std::memcpy(buf.writable(), text.data(), text.size());
    return buf;
  }
  std::string read(uint8_t lba, uint8_t blocks, uint32_t lun = 0) {
    return give({0x28, 0, 0, 0, 0, lba, 0, 0, blocks}, {}, lun).data;
  }
  void write(uint8_t lba, const std::string& data) {
    ASSERT_EQ(give({0x2a, 0, 0, 0, 0, lba, 0, 0, static_cast<uint8_t>(data.size() / 512)}, data).status, Status::good);
  }
  // Of two blocks, from 5 of the first unit to 40 of the second.
  std::string copy_list() const {
    std::string list(16 + 64 + 28, '\0');
    list[0] = 9;  // the list's identifier
    list[3] = 64;
    list[11] = 28;
    for (size_t i = 0; i < 2; ++i) {
      const size_t at = 16 + 32 * i;
      const auto name = naa_of(volumes_[i]->info().id);
      list[at] = '\xe4';
      list[at + 5] = 3;
      list[at + 7] = 16;
      std::copy(name.begin(), name.end(), list.begin() + static_cast<ptrdiff_t>(at) + 8);
    }
    std::string segment(28, '\0');
    segment[0] = 2;
    segment[7] = 1;    // to the second one
    segment[11] = 2;   // blocks
    segment[19] = 5;   // from
    segment[27] = 40;  // to
    return list.replace(80, 28, segment);
  }

  TestLoop loop_;
  Registry registry_;
  mem::Arena arena_;
  mem::Pool pool_;
  std::vector<std::shared_ptr<block::MemoryVolume>> volumes_;
  block::Paths paths_{block::Gateway{.number = 1}};
  std::optional<Nexus> nexus_;
  CancelSource aborted_;
};

// Initiators ask with all sorts of lengths first, and give a disk up that refuses one (P17).
TEST_F(ScsiCommands, EveryPageIsCutToWhatWasAskedFor) {
  const std::string pages = give({0x12, 1, 0, 0, 255}).data.substr(4);
  EXPECT_EQ(pages, std::string("\x00\x80\x83\x86\xb0\xb1\xb2", 7));
  for (const char page : pages) {
    const auto code = static_cast<uint8_t>(page);
    const std::string whole = give({0x12, 1, code, 0xff, 0xff}).data;
    ASSERT_GE(whole.size(), 8U);
    EXPECT_EQ(static_cast<uint8_t>(whole[3]) + 4U, whole.size());
    for (const unsigned length : {4U, 8U, 64U, 255U}) {
      EXPECT_EQ(give({0x12, 1, code, 0, static_cast<uint8_t>(length)}).data, whole.substr(0, length)) << unsigned{code};
    }
  }
  EXPECT_EQ(give({0x12, 1, 0xc0, 0, 255}).sense, 0x52400U);
  EXPECT_EQ(give({0xc1}).sense, 0x52000U);
  // A unit that isn't there.
  EXPECT_EQ(give({0x12, 0, 0, 0, 36}, {}, 7).data[0], 0x7f);
  EXPECT_EQ(give({0x00}, {}, 7).sense, 0x52500U);
}

TEST_F(ScsiCommands, EachGatewayIsATargetPortGroup) {
  const uint16_t group = block::Paths::group_of(volumes_[0]->info().id);
  const auto states = [&] {
    const std::string data = give({0xa3, 0x0a, 0, 0, 0, 0, 0, 0, 1, 0}).data;
    std::string all;
    for (size_t at = 4; at < data.size(); at += 12) {
      all += std::to_string(data[at + 3]) + ":" + std::to_string(data[at]) + " ";
    }
    return all;
  };
  EXPECT_EQ(states(), "1:0 ");
  std::array<uint16_t, block::Paths::kGroups> best{};
  best.at(group - 1U) = 3;
  paths_ = block::Paths({{1, {.number = 1}}, {3, {.number = 3, .iscsi = "x"}}, {4, {.number = 4}}}, best);
  EXPECT_EQ(states(), "1:1 3:0 ");
  nexus_->compare_paths();
  EXPECT_EQ(give({0x00}).sense, 0x62a06U);
  EXPECT_EQ(give({0x00}).status, Status::good) << "told twice";

  volumes_[0]->make_narrow(7);
  paths_.set_leaders(block::WindowLeaders({{0, 3}, {7, 1}, {8, 3}}));
  EXPECT_EQ(states(), "1:0 3:1 ");
  nexus_->compare_paths();
  EXPECT_EQ(give({0x00}).sense, 0x62a06U);
  paths_.set_leaders(block::WindowLeaders({{0, 1}, {9, 3}}));
  nexus_->compare_paths();
  EXPECT_EQ(give({0x00}).status, Status::good) << "only other windows have moved";
}

TEST_F(ScsiCommands, CompareAndWriteTellsWhereItDiffers) {
  const std::string before(512, 'a');
  write(3, before);
  std::string other = before;
  other[77] = 'b';
  const std::vector<uint8_t> cdb = {0x89, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 1};
  const Answer differs = give(cdb, other + std::string(512, 'c'));
  EXPECT_EQ(differs.sense, 0xe1d00U);
  EXPECT_EQ(differs.information, 77U);
  EXPECT_EQ(read(3, 1), before);
  EXPECT_EQ(give(cdb, before + std::string(512, 'c')).status, Status::good);
  EXPECT_EQ(read(3, 1), std::string(512, 'c'));
}

TEST_F(ScsiCommands, VerifyAndOrWriteLookAtTheMedium) {
  write(0, std::string(1024, '\x41'));
  EXPECT_EQ(give({0x2f, 2, 0, 0, 0, 0, 0, 0, 2}, std::string(1024, '\x41')).status, Status::good);
  EXPECT_EQ(give({0x2f, 2, 0, 0, 0, 0, 0, 0, 2}, std::string(1000, '\x41') + std::string(24, 'x')).information, 1000U);
  EXPECT_EQ(give({0x2f, 6, 0, 0, 0, 0, 0, 0, 2}, std::string(512, '\x41')).status, Status::good);  // one block for all
  EXPECT_EQ(give({0x8b, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1}, std::string(512, '\x22')).status, Status::good);
  EXPECT_EQ(read(0, 2), std::string(512, '\x41') + std::string(512, '\x63'));
}

TEST_F(ScsiCommands, SpaceIsFilledGivenBackAndTold) {
  const std::string block = std::string(256, 'x') + std::string(256, 'y');
  EXPECT_EQ(give({0x93, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 24}, block).status, Status::good);
  EXPECT_EQ(read(23, 1), block);
  EXPECT_EQ(read(24, 1), std::string(512, '\0'));
  std::string list(24, '\0');
  list[1] = 22;
  list[3] = 16;
  list[15] = 8;
  list[19] = 8;
  EXPECT_EQ(give({0x42, 0, 0, 0, 0, 0, 0, 0, 24}, list).status, Status::good);
  EXPECT_EQ(read(8, 8), std::string(4096, '\0'));
  const std::string status = give({0x9e, 0x12, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 56}).data;
  ASSERT_EQ(status.size(), 56U);
  struct Row {
    char lba, blocks, provisioning;
  };
  for (size_t i = 0; const Row& row : {Row{0, 8, 0}, Row{8, 8, 1}, Row{16, 8, 0}}) {
    const std::string one = status.substr(8 + 16 * i++, 16);
    EXPECT_EQ((std::array{one[7], one[11], one[12]}), (std::array{row.lba, row.blocks, row.provisioning}));
  }
}

TEST_F(ScsiCommands, CopiesBetweenUnits) {
  write(5, std::string(1024, 'k'));
  std::string list = copy_list();
  EXPECT_EQ(give(kCopy, list).status, Status::good);
  EXPECT_EQ(read(40, 2, 1), std::string(1024, 'k'));
  EXPECT_EQ(give({0x84, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 64}).data.substr(4, 8), std::string("\1\0\1\1\0\0\0\1", 8));
  // Nobody's name: not the unit that was asked.
  list[16 + 32 + 20] = 'x';
  EXPECT_EQ(give(kCopy, list).sense, 0xa0d02U);
}

TEST_F(ScsiCommands, ACopyMayOverlapItsSource) {
  auto& bytes = volumes_[0]->bytes();
  for (size_t at = 0; at < bytes.size(); ++at) bytes[at] = static_cast<std::byte>(at / 512 % 251);
  const auto before = bytes;
  std::string list = copy_list();
  list[80 + 7] = 0;    // to the first unit
  list[80 + 10] = 16;  // 4,098 blocks
  EXPECT_EQ(give(kCopy, list).status, Status::good);
  EXPECT_TRUE(std::ranges::equal(std::span(before).subspan(5 * 512, 4098 * 512),
                                 std::span(bytes).subspan(40 * 512, 4098 * 512)));
}

TEST_F(ScsiCommands, ACopyThatOverlapsIsNotToBeRepeated) {
  std::string list = copy_list();
  list[80 + 7] = 0;  // to the first unit
  volumes_[0]->fail_next(Error(Errc::busy));
  EXPECT_EQ(give(kCopy, list).status, Status::busy);
  list[80 + 27] = 6;
  volumes_[0]->fail_next(Error(Errc::busy));
  EXPECT_EQ(give(kCopy, list).status, Status::check_condition);
}

TEST_F(ScsiCommands, ACopyEndsWithTheCommandsForItsDestination) {
  const auto clear = [](Loop* loop, Nexus* nexus, block::MemoryVolume* unit) -> Task<void> {
    (void)co_await loop->sleep(seconds(1));
    nexus->end_uses(unit->info().id);
    unit->allow();
  };
  write(5, std::string(1024, 'k'));
  volumes_[1]->limit();
  Scope scope(loop_);
  scope.spawn(clear, &loop_, &*nexus_, volumes_[1].get());
  EXPECT_EQ(give(kCopy, copy_list()).status, Status::check_condition);
  EXPECT_EQ(volumes_[1]->bytes()[40 * 512], std::byte{});
}

TEST_F(ScsiCommands, ACopyThatWaitsAtItsDestinationWritesNothingAfterAReset) {
  const auto reset = [](Nexus* nexus, block::MemoryVolume* unit) -> Task<void> {
    EXPECT_TRUE(co_await unit->reserve({.action = block::ReservationCommand::Action::reset}, {}));
    nexus->end_uses(unit->info().id);
  };
  const auto let_go = [](Loop* loop, block::MemoryVolume* unit) -> Task<void> {
    (void)co_await loop->sleep(seconds(5));
    unit->go_on();
  };
  write(5, std::string(1024, 'k'));
  volumes_[1]->hang();
  Scope scope(loop_);
  scope.spawn(reset, &*nexus_, volumes_[1].get());
  scope.spawn(let_go, &loop_, volumes_[1].get());
  for (int i = 0; i < 2; ++i) loop_.advance(seconds(1));
  EXPECT_EQ(give(kCopy, copy_list()).status, Status::check_condition);
  EXPECT_EQ(volumes_[1]->bytes()[40 * 512], std::byte{});
}

// The command gets its turn only when another host has the unit.
TEST_F(ScsiCommands, LongCommandsKeepToLimitsAndToReservationsThatComeMeanwhile) {
  using Action = block::ReservationCommand::Action;
  const auto take_unit = [](Loop* loop, block::MemoryVolume* unit) -> Task<void> {
    (void)co_await loop->sleep(seconds(1));
    EXPECT_TRUE(co_await unit->reserve({.action = Action::reserve_spc2, .host = "other"}, {}));
    unit->allow();
    (void)co_await loop->sleep(seconds(1));
    EXPECT_TRUE(co_await unit->reserve({.action = Action::release_spc2, .host = "other"}, {}));
  };
  const auto status_of = [&](const std::vector<uint8_t>& cdb, const std::string& out, uint32_t lun) {
    Scope scope(loop_);
    scope.spawn(take_unit, &loop_, volumes_[1].get());
    const Status status = give(cdb, out, lun).status;
    for (int i = 0; i < 5; ++i) loop_.advance(seconds(1));
    return status;
  };
  write(5, std::string(1024, 'k'));
  volumes_[1]->limit();
  EXPECT_EQ(status_of(kCopy, copy_list(), 0), Status::check_condition);
  EXPECT_EQ(status_of({0x41, 0, 0, 0, 0, 40, 0, 0, 2}, std::string(512, 's'), 1),
            Status::reservation_conflict);                                                     // WRITE SAME
  EXPECT_EQ(status_of({0x2f, 0, 0, 0, 0, 40, 0, 0, 2}, {}, 1), Status::reservation_conflict);  // VERIFY
  EXPECT_EQ(read(40, 2, 1), std::string(1024, '\0'));
}

TEST_F(ScsiCommands, ACopyEndsWhenItIsAborted) {
  write(5, std::string(1024, 'k'));
  aborted_.cancel();
  EXPECT_EQ(give(kCopy, copy_list()).status, Status::check_condition);
  EXPECT_EQ(volumes_[1]->bytes()[40 * 512], std::byte{});
}

TEST_F(ScsiCommands, NoCommandHoldsPoolMemoryWhileItWaitsForMore) {
  std::vector<mem::Buf> taken;
  while (auto page = pool_.try_alloc(mem::kPage)) taken.push_back(*std::move(page));
  taken.pop_back();
  const std::string data(512, 'A');
  EXPECT_EQ(give({0x2e, 0, 0, 0, 0, 5, 0, 0, 1}, data).status, Status::good);  // WRITE AND VERIFY
  EXPECT_EQ(give({0x2e, 2, 0, 0, 0, 5, 0, 0, 1}, data).status, Status::good);
  EXPECT_EQ(give({0x41, 0, 0, 0, 0, 5, 0, 0, 2}, data).status, Status::good);  // WRITE SAME
  EXPECT_EQ(give({0x2f, 2, 0, 0, 0, 5, 0, 0, 1}, data).status, Status::good);  // VERIFY
  EXPECT_EQ(give({0x2f, 6, 0, 0, 0, 5, 0, 0, 2}, data).status, Status::good);
  EXPECT_EQ(give({0x89, 0, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 1}, data + data).status, Status::good);
  EXPECT_EQ(give(kCopy, copy_list()).status, Status::good);
  taken.pop_back();  // ORWRITE allocates the old and the new data together.
  EXPECT_EQ(give({0x8b, 0, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 1}, std::string(512, '\x02')).status, Status::good);
  EXPECT_EQ(read(5, 1), std::string(512, 'C'));
}

TEST_F(ScsiCommands, ErrorsOfVolumesAreTold) {
  struct Row {
    Errc code;
    Status status;
    unsigned sense;
  };
  for (const Row& row :
       {Row{Errc::busy, Status::busy, 0}, Row{Errc::corrupt, Status::check_condition, 0x31100},
        Row{Errc::permission_denied, Status::check_condition, 0x72700},
        Row{Errc::no_space, Status::check_condition, 0x72707}, Row{Errc::timed_out, Status::check_condition, 0xb0801},
        Row{Errc::device_fenced, Status::check_condition, 0x44400}}) {
    volumes_[0]->fail_next(Error(row.code));
    const Answer answer = give({0x28, 0, 0, 0, 0, 0, 0, 0, 1});
    EXPECT_EQ(answer.status, row.status);
    EXPECT_EQ(answer.sense, row.sense) << errc_name(row.code);
  }
}

}  // namespace
}  // namespace cairn::scsi
