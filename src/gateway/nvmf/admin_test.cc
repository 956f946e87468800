// What hosts ask about a controller, and what they are told unasked.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gateway/nvmf/features.h"
#include "gateway/nvmf/identify_pages.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;
using ::testing::ElementsAre;

class AdminCommands : public ::testing::Test {
 protected:
  TestHost::Reply identify(uint8_t structure, uint32_t nsid = 0) {
    return rig.call(*queues.admin, admin_command(Admin::identify, structure, nsid), {.wanted = 4096});
  }
  TestHost::Reply log_page(TestHost& end, uint8_t page, uint32_t bytes, uint32_t offset = 0, bool keep_event = false) {
    Command command = admin_command(Admin::get_log_page, page | keep_event << 15 | (bytes / 4 - 1) << 16);
    command.cdw12 = offset;
    return rig.call(end, command, {.wanted = bytes});
  }
  static std::vector<uint32_t> numbers(const Bytes& list) {
    std::vector<uint32_t> found;
    for (size_t at = 0; at + 4 <= list.size() && read_at<Le32>(list, at) != 0; at += 4) {
      found.push_back(read_at<Le32>(list, at));
    }
    return found;
  }
  void enable_events(TestHost& end, uint32_t bits) {
    EXPECT_EQ(rig.call(end, admin_command(Admin::set_features, Feature::async_events, 0, bits)).status, 0);
  }
  void ask_for_event(TestHost& end) {
    (void)rig.run(&TestHost::post, &end, admin_command(Admin::async_event), TestHost::Data{});
  }
  // One has been asked for.
  uint64_t next_event(TestHost& end) {
    const auto pdu = rig.run(&TestHost::next, &end);
    EXPECT_EQ(pdu->type(), PduType::capsule_resp);
    return pdu->as<CapsuleResp>().completion.result;
  }

  Rig rig;
  Rig::Queues queues = rig.connect();
};

TEST_F(AdminCommands, IdentifyTellsWhatThereIs) {
  EXPECT_THAT(numbers(identify(0x02).data), ElementsAre(1, 2));
  EXPECT_THAT(numbers(identify(0x02, 1).data), ElementsAre(2));
  const auto controller = read_at<IdentifyController>(identify(0x01).data, 0);
  EXPECT_EQ(controller.cntlid, queues.controller_id);
  EXPECT_EQ(1U << controller.mdts, block::Volume::kMaxTransfer / 4096);
  const auto first = read_at<IdentifyNamespace>(identify(0x00, 1).data, 0);
  EXPECT_EQ(first.size, 16384U);
  EXPECT_EQ(read_at<IdentifyNamespace>(identify(0x00, 7).data, 0).size, 0U);
  // Linux would discard a whole volume with one command otherwise.
  const auto limits = identify(0x06).data;
  EXPECT_EQ(limits[3], std::byte{32});
  EXPECT_EQ(read_at<Le32>(limits, 4), 1U << 24);
}

// P14. By the specification's offsets, not by our structure.
TEST_F(AdminCommands, NamespacesTellWhichSizesAreGood) {
  for (const auto& [nsid, block_bytes] : {std::pair(1U, 512U), {2U, 4096U}}) {
    SCOPED_TRACE(block_bytes);
    const Bytes page = identify(0x00, nsid).data;
    const auto bytes_at = [&](size_t offset) { return (read_at<Le16>(page, offset) + 1U) * block_bytes; };
    EXPECT_EQ(page[24] & std::byte{0x12}, std::byte{0x12});         // NSFEAT: NSABP and OPTPERF
    EXPECT_EQ(page[25], std::byte{0});                              // NLBAF: one format
    EXPECT_EQ(page[26], std::byte{0});                              // FLBAS: that one
    EXPECT_EQ(read_at<Le16>(page, 128), 0U);                        // no metadata
    EXPECT_EQ(1U << std::to_integer<int>(page[130]), block_bytes);  // LBADS
    EXPECT_EQ(bytes_at(34), 4096U);                                 // NAWUN
    EXPECT_EQ(bytes_at(36), 4096U);                                 // NAWUPF
    EXPECT_EQ(bytes_at(38), 4096U);                                 // NACWU
    EXPECT_EQ(bytes_at(40), 4096U);                                 // NABSN
    EXPECT_EQ(read_at<Le16>(page, 42), 0U);                         // NABO
    EXPECT_EQ(bytes_at(44), 4096U);                                 // NABSPF
    EXPECT_EQ(read_at<Le16>(page, 46) * block_bytes, 4U << 20);     // NOIOB
    EXPECT_EQ(bytes_at(64), 4096U);                                 // NPWG
    EXPECT_EQ(bytes_at(66), 4096U);                                 // NPWA
    EXPECT_EQ(bytes_at(68), 4096U);                                 // NPDG
    EXPECT_EQ(bytes_at(70), 4096U);                                 // NPDA
    EXPECT_EQ(bytes_at(72), 65536U);                                // NOWS, on purpose: docs/reference/conformance.md
  }
}

TEST_F(AdminCommands, UnknownThingsAreRefused) {
  const auto status = [&](const Command& command) { return rig.call(*queues.admin, command, {.wanted = 4096}).status; };
  EXPECT_EQ(identify(0x42).status, status::invalid_field.code());
  EXPECT_EQ(identify(0x03, 9).status, status::invalid_namespace.code());
  EXPECT_EQ(log_page(*queues.admin, 0x42, 512).status, status::invalid_log_page.code());
  EXPECT_EQ(log_page(*queues.admin, 0x70, 1024).status, status::invalid_log_page.code());
  EXPECT_EQ(log_page(*queues.admin, 0x02, 512, 1024).status, status::invalid_field.code());
  EXPECT_EQ(log_page(*queues.admin, 0x02, 1 << 20).status, status::invalid_field.code());
  EXPECT_EQ(status(admin_command(0x42)), status::invalid_opcode.code());
  EXPECT_EQ(status(admin_command(Admin::get_features, 0x42)), status::invalid_field.code());
  EXPECT_EQ(rig.call(*queues.admin, admin_command(Admin::set_features, 0x42)).status, status::invalid_field.code());
  EXPECT_EQ(rig.call(*queues.admin, property_get(0x44)).status, status::invalid_field.code());
  EXPECT_EQ(rig.call(*queues.admin, property_set(0x1c, 1)).status, status::invalid_field.code());
  EXPECT_EQ(rig.call(*queues.admin, admin_command(Admin::identify, 1), {.wanted = 512}).status,
            status::invalid_sgl_length.code());
}

TEST_F(AdminCommands, InvalidNamespacesAreRefusedAndInactiveOnesAreEmpty) {
  for (const uint8_t structure : {uint8_t{0x00}, uint8_t{0x05}, uint8_t{0x08}}) {
    for (const uint32_t nsid : {0U, kHighestNamespace + 1, kAllNamespaces}) {
      EXPECT_EQ(identify(structure, nsid).status, status::invalid_namespace.code()) << nsid;
    }
    EXPECT_EQ(identify(structure, kHighestNamespace).data, Bytes(4096));
  }
}

TEST_F(AdminCommands, FeaturesReadAsTheyWereSet) {
  const auto admin = rig.host();
  const auto controller =
      static_cast<uint16_t>(rig.run(&TestHost::connect_and_enable, admin.get(), std::string(Rig::kNqn)).result);
  const auto ask = [&](uint8_t opcode, uint8_t feature, uint32_t value) {
    return rig.call(*admin, admin_command(opcode, feature, 0, value)).result;
  };
  EXPECT_EQ(ask(Admin::set_features, Feature::queue_count, 0x00030003), 0x00030003U);
  EXPECT_EQ(ask(Admin::get_features, Feature::queue_count, 0), 0x00030003U);
  EXPECT_EQ(ask(Admin::set_features, Feature::queue_count, 0x00070007), 0x00030003U);
  EXPECT_NE(rig.run(&TestHost::connect, rig.host().get(), std::string(Rig::kNqn), uint16_t{5}, controller).status, 0);
  ask(Admin::set_features, Feature::temperature_threshold, 350);
  ask(Admin::set_features, Feature::temperature_threshold, 0x100000 | 270);
  EXPECT_EQ(ask(Admin::get_features, Feature::temperature_threshold, 0), 350U);
}

TEST_F(AdminCommands, TheListsOfLogPagesAndFeaturesAreTrue) {
  const Bytes logs = log_page(*queues.admin, LogPage::supported, 1024).data;
  const Bytes features = log_page(*queues.admin, LogPage::feature_effects, 1024).data;
  ASSERT_EQ(logs.size() + features.size(), 2048U);
  for (uint32_t id = 0; id < 256; ++id) {
    const auto listed = [id](const Bytes& page) { return (read_at<Le32>(page, size_t{4} * id) & 1) != 0; };
    EXPECT_EQ(listed(logs), log_page(*queues.admin, static_cast<uint8_t>(id), 64).status == 0) << id;
    const auto got = rig.call(*queues.admin, admin_command(Admin::get_features, id, 1), {.wanted = 4096});
    EXPECT_EQ(listed(features), got.status == 0) << id;
  }
}

TEST_F(AdminCommands, NamespacesThatChangeAreTold) {
  enable_events(*queues.admin, 1U << 8);
  ask_for_event(*queues.admin);
  rig.volume(2).resize(16 << 20);
  rig.exports.tell_changed();
  EXPECT_EQ(next_event(*queues.admin), 0x040002U);
  // What changes before the host has looked is one event and one list.
  ask_for_event(*queues.admin);
  rig.target.volumes.erase(1);
  rig.add_volume(5, 512);
  rig.exports.set(rig.target);
  EXPECT_THAT(numbers(log_page(*queues.admin, 0x04, 4096, 0, true).data), ElementsAre(1, 2, 5));
  EXPECT_THAT(numbers(log_page(*queues.admin, 0x04, 4096).data), ElementsAre(1, 2, 5));
  EXPECT_THAT(numbers(log_page(*queues.admin, 0x04, 4096).data), ElementsAre());
  rig.exports.tell_changed();  // nothing of ours
  rig.target.volumes.erase(5);
  rig.exports.set(rig.target);
  EXPECT_EQ(next_event(*queues.admin), 0x040002U);
  EXPECT_THAT(numbers(log_page(*queues.admin, 0x04, 4096).data), ElementsAre(5));
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 2, 4095, 1), {.wanted = 4096}).status, 0);
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status,
            status::invalid_namespace.code());
}

TEST_F(AdminCommands, AnOutdatedGatewayRefusesScansAndRequestsOneLater) {
  enable_events(*queues.admin, 1U << 8);
  ask_for_event(*queues.admin);
  rig.exports.set_current(false);
  EXPECT_EQ(identify(0x01).status, 0);
  EXPECT_EQ(identify(0x02).status, status::path_in_transition.code());
  EXPECT_EQ(identify(0x00, 1).status, status::path_in_transition.code());
  rig.exports.set_current(true);
  EXPECT_EQ(next_event(*queues.admin), 0x040002U);
  EXPECT_THAT(numbers(log_page(*queues.admin, 0x04, 4096).data), ElementsAre(1, 2));
  EXPECT_EQ(identify(0x00, 1).status, 0);
}

TEST_F(AdminCommands, TheAnaChangeCountFollowsAttachments) {
  const auto count = [&] { return read_at<Le64>(log_page(*queues.admin, 0x0c, 4096).data, 0).get(); };
  const uint64_t before = count();
  rig.add_volume(5, 512);
  rig.exports.set(rig.target);
  EXPECT_EQ(count(), before + 1);
  rig.target.volumes.erase(5);
  rig.exports.set(rig.target);
  EXPECT_EQ(count(), before + 2);
}

TEST_F(AdminCommands, WhatChangedBeforeEventsAreEnabledIsToldThen) {
  rig.target.volumes.erase(1);
  rig.exports.set(rig.target);
  ask_for_event(*queues.admin);
  enable_events(*queues.admin, 1U << 8);
  EXPECT_EQ(next_event(*queues.admin), 0x040002U);
}

// Another gateway comes, and is the best for some volumes; then this one can't reach any for a while.
TEST_F(AdminCommands, PathsThatChangeAreTold) {
  const auto group_of = [&](uint32_t nsid) { return block::Paths::group_of(rig.target.volumes.at(nsid)->info().id); };
  // Group to state and namespaces.
  const auto groups = [&](uint64_t changes) {
    const Bytes page = log_page(*queues.admin, 0x0c, 4096).data;
    EXPECT_EQ(read_at<Le64>(page, 0), changes);
    std::map<uint32_t, std::pair<int, std::vector<uint32_t>>> found;
    size_t at = 16;
    for (unsigned i = 0; i < read_at<Le16>(page, 8); ++i) {
      auto& [state, namespaces] = found[read_at<Le32>(page, at)];
      state = std::to_integer<int>(page[at + 16]);
      const uint32_t count = read_at<Le32>(page, at + 4);
      at += 32;
      for (uint32_t n = 0; n < count; ++n, at += 4) namespaces.push_back(read_at<Le32>(page, at));
    }
    return found;
  };
  EXPECT_EQ(read_at<IdentifyNamespace>(identify(0x00, 1).data, 0).ana_group, group_of(1));
  EXPECT_EQ(groups(1).at(group_of(1)).first, 1);

  enable_events(*queues.admin, 1U << 11);
  ask_for_event(*queues.admin);
  std::array<uint16_t, block::Paths::kGroups> best{};
  best.fill(1);
  best.at(group_of(2) - 1U) = 3;
  rig.exports.set_paths(block::Paths({{1, {.number = 1}}, {3, {.number = 3}}}, best));
  EXPECT_EQ(next_event(*queues.admin), 0x0c0302U);
  EXPECT_EQ(groups(2).at(group_of(2)).first, 2);
  EXPECT_THAT(groups(2).at(group_of(2)).second, ::testing::Contains(2U));
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 2, 0, 1), {.wanted = 4096}).status, 0);

  rig.volume(2).make_narrow(7);
  block::Paths paths({{1, {.number = 1}}, {3, {.number = 3}}, {250, {.number = 250}}}, best);
  uint64_t told = 2;
  for (const uint16_t leader : {uint16_t{1}, uint16_t{250}}) {
    ask_for_event(*queues.admin);
    paths.set_leaders(block::WindowLeaders({{0, 3}, {7, leader}}));
    rig.exports.set_paths(paths);
    EXPECT_EQ(next_event(*queues.admin), 0x0c0302U);
    const uint32_t group = block::Paths::kGroups + uint32_t{leader};
    EXPECT_EQ(groups(++told).at(group), std::pair(leader == 1 ? 1 : 2, std::vector<uint32_t>{2}));
    EXPECT_EQ(read_at<IdentifyNamespace>(identify(0x00, 2).data, 0).ana_group, group);
    EXPECT_EQ(read_at<Le32>(identify(0x08, 2).data, 4), group);
  }
  ask_for_event(*queues.admin);
  rig.loop.advance(seconds(5));
  EXPECT_EQ(next_event(*queues.admin), 0x0c0302U) << "a change soon after an Identify is announced again";
  paths.set_leaders(block::WindowLeaders({{0, 1}, {7, 250}}));
  rig.exports.set_paths(paths);
  EXPECT_THAT(groups(told).at(group_of(1)).second, ::testing::Contains(1U)) << "a wide volume stays";

  rig.exports.set_paths(block::Paths());
  EXPECT_EQ(rig.run(&TestHost::next, queues.admin.get()), std::nullopt);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
  queues = rig.connect();
  EXPECT_EQ(groups(1).at(group_of(2)).first, 3);
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 2, 0, 1), {.wanted = 4096}).status,
            status::inaccessible.code());
}

TEST(AnaGroups, FitTheBufferOfAHostThatConnectedBeforeAnUpgrade) {
  Rig rig({}, 32 << 20, 4096);
  block::Paths paths;
  std::vector<block::WindowLeaders::Run> runs;
  for (uint16_t number = 1; number <= 70; ++number) {
    paths.add({.number = number});
    runs.push_back({number, number});
    rig.add_volume(number, 512)->make_narrow(number);
  }
  paths.set_leaders(block::WindowLeaders(runs));
  const Limits limits;
  const ControllerView view{.target = &rig.target, .paths = &paths, .limits = &limits};
  const uint32_t reported = read_at<IdentifyController>(identify(view, {.structure = 1}).page, 0).ana_groups;
  EXPECT_LE(reported * 32 + 512 * 4, 16 * 32 + kMaxNamespaces * 4);
  const auto groups = ana_groups(view);
  EXPECT_EQ(groups.size(), reported);
  for (uint32_t nsid = 1; nsid <= 70; ++nsid) {
    const uint32_t id = read_at<IdentifyNamespace>(identify(view, {.nsid = nsid}).page, 0).ana_group;
    EXPECT_EQ(id > block::Paths::kGroups, nsid <= 64);
    EXPECT_THAT(groups.at(static_cast<uint16_t>(id)), ::testing::Contains(nsid));
  }
}

TEST_F(AdminCommands, EventRequestsHaveALimit) {
  for (int i = 0; i <= kEventRequests; ++i) ask_for_event(*queues.admin);
  EXPECT_EQ(rig.call(*queues.admin, admin_command(Admin::async_event)).status, status::too_many_event_requests.code());
}

TEST_F(AdminCommands, AHostThatLosesItsRightIsCutOff) {
  rig.target.hosts = {{.name = "nqn.2014-08.org:somebody.else"}};
  rig.exports.set(rig.target);
  EXPECT_EQ(rig.run(&TestHost::next, queues.admin.get()), std::nullopt);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
}

TEST_F(AdminCommands, HealthCountsWhatAllQueuesDid) {
  auto on_another = rig.host({}, 1);
  EXPECT_EQ(
      rig.run(&TestHost::connect, on_another.get(), std::string(Rig::kNqn), uint16_t{2}, uint16_t{queues.controller_id})
          .status,
      0);
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 2, 0, 256), {.wanted = 1 << 20}).status, 0);
  EXPECT_EQ(rig.call(*on_another, nvm_command(Nvm::read, 2, 0, 256), {.wanted = 1 << 20}).status, 0);
  on_another->close();
  for (int i = 0; i < 10; ++i) rig.loop.advance(milliseconds(1));
  const auto health = log_page(*queues.admin, 0x02, 512).data;
  EXPECT_EQ(read_at<Le64>(health, 32), 5U);  // thousands of 512 bytes, rounded up
  EXPECT_EQ(read_at<Le64>(health, 64), 2U);
}

class Discovery : public AdminCommands {
 protected:
  Discovery() {
    host = rig.host();
    EXPECT_EQ(rig.run(&TestHost::connect_and_enable, host.get(), std::string(kDiscoveryNqn)).status, 0);
  }
  std::vector<std::string> subsystems() {
    const auto head = log_page(*host, 0x70, 1024).data;
    const auto records = static_cast<uint32_t>(read_at<Le64>(head, 8));
    std::vector<std::string> names;
    for (uint32_t i = 0; i < records; ++i) {
      const auto entry = log_page(*host, 0x70, 1024, 1024 * (i + 1)).data;
      names.emplace_back(reinterpret_cast<const char*>(entry.data()) + 256);
      EXPECT_EQ(std::string(reinterpret_cast<const char*>(entry.data()) + 512, 10), "127.0.0.1 ");
      EXPECT_EQ(std::string(reinterpret_cast<const char*>(entry.data()) + 32, 5), "4420 ");
    }
    return names;
  }
  std::unique_ptr<TestHost> host;
};

TEST_F(Discovery, ShowsAHostWhatItMayUse) {
  block::Target other{.id = Id128::random(rig.loop.rng()), .name = "other", .hosts = {{.name = "nqn.2014-08.org:x"}}};
  const auto generation = [this] { return read_at<Le64>(log_page(*host, 0x70, 1024).data, 0).get(); };
  const uint64_t before = generation();
  EXPECT_EQ(generation(), before);
  enable_events(*host, 1U << 31);
  ask_for_event(*host);
  rig.exports.set(other);
  EXPECT_EQ(next_event(*host), 0x70f002U);
  EXPECT_GT(generation(), before);
  EXPECT_THAT(subsystems(), ElementsAre(kDiscoveryNqn, Rig::kNqn));
  other.hosts.clear();
  ask_for_event(*host);
  rig.exports.set(other);
  EXPECT_EQ(next_event(*host), 0x70f002U);
  EXPECT_THAT(subsystems(), ElementsAre(kDiscoveryNqn, "nqn.2026-12.io.cairn:other", Rig::kNqn));
}

TEST_F(Discovery, ShowsTheWaysByOtherGateways) {
  enable_events(*host, 1U << 31);
  ask_for_event(*host);
  block::Paths paths(block::Gateway{.number = 1});
  paths.add({.number = 4, .nvmf = "127.0.0.1:4420"});
  paths.add({.number = 5, .nvmf = ""});
  paths.add({.number = 6, .nvmf = "[::1]:4420"});  // the host came by IPv4
  rig.exports.set_paths(paths);
  EXPECT_EQ(next_event(*host), 0x70f002U);
  EXPECT_THAT(subsystems(), ElementsAre(kDiscoveryNqn, Rig::kNqn, kDiscoveryNqn, Rig::kNqn));
  // SUBTYPE, PORTID and EFLAGS.
  const auto entry = [this](uint32_t number) {
    const Bytes bytes = log_page(*host, 0x70, 1024, 1024 * number).data;
    return std::vector<int>{std::to_integer<int>(bytes[2]), read_at<Le16>(bytes, 4), read_at<Le16>(bytes, 10)};
  };
  EXPECT_THAT(entry(1), ElementsAre(3, 1, 3));
  EXPECT_THAT(entry(2), ElementsAre(2, 1, 0));
  EXPECT_THAT(entry(3), ElementsAre(3, 4, 3));
  EXPECT_THAT(entry(4), ElementsAre(2, 4, 0));
}

// P15. Hosts read the header, the entries, and the header again, and begin anew if its generation is another.
TEST_F(Discovery, AHostNoticesWhatChangesBetweenItsReads) {
  const auto permit = [this](int number, const std::string& nqn) {
    rig.exports.set(
        {.id = Id128::random(rig.loop.rng()), .name = "t" + std::to_string(number), .hosts = {{.name = nqn}}});
  };
  const std::string ours = TestHost::Options{}.nqn;
  rig.exports.erase("test");
  for (int i = 0; i < 10; ++i) permit(i, i == 3 || i == 7 ? ours : "nqn.2014-08.org:x");
  const std::string t3 = "nqn.2026-12.io.cairn:t3";
  const std::string t7 = "nqn.2026-12.io.cairn:t7";
  // GENCNT and NUMREC.
  const auto header = [this] {
    const Bytes head = log_page(*host, 0x70, 1024).data;
    return std::pair(read_at<Le64>(head, 0).get(), read_at<Le64>(head, 8).get());
  };
  const auto first = header();
  EXPECT_THAT(subsystems(), ElementsAre(kDiscoveryNqn, t3, t7));
  EXPECT_EQ(header(), first);

  // A port comes.
  block::Paths paths(block::Gateway{.number = 1});
  paths.add({.number = 2, .nvmf = "127.0.0.1:4420"});
  rig.exports.set_paths(paths);
  for (uint32_t i = 1; i <= first.second; ++i) EXPECT_EQ(log_page(*host, 0x70, 1024, 1024 * i).status, 0);
  const auto second = header();
  EXPECT_GT(second.first, first.first);
  EXPECT_THAT(subsystems(), ElementsAre(kDiscoveryNqn, t3, t7, kDiscoveryNqn, t3, t7));

  // It goes: the page ends where its first entry was, and offsets beyond the end are errors (section 5.16).
  paths.remove(2);
  rig.exports.set_paths(paths);
  EXPECT_EQ(log_page(*host, 0x70, 1024, 4 * 1024).data, Bytes(1024));
  EXPECT_EQ(log_page(*host, 0x70, 1024, 5 * 1024).status, status::invalid_field.code());
  const auto third = header();
  EXPECT_GT(third.first, second.first);
  EXPECT_EQ(third.second, first.second);

  // As many entries as before, but others.
  permit(3, "nqn.2014-08.org:x");
  permit(9, ours);
  EXPECT_GT(header().first, third.first);
  EXPECT_THAT(subsystems(), ElementsAre(kDiscoveryNqn, t7, "nqn.2026-12.io.cairn:t9"));
}

TEST(DiscoveryPage, NamesAddressesAsHostsDo) {
  const auto entry = [](const char* address) {
    const Page page = discovery_page({}, {.host_nqn = "nqn.host"}, {{.id = 1, .address = *Address::parse(address)}}, 7);
    EXPECT_EQ(read_at<Le64>(page, 0), 7U);
    EXPECT_EQ(page.size(), 2048U);
    const std::string text(reinterpret_cast<const char*>(page.data()) + 1024 + 512, 256);
    return std::to_string(std::to_integer<int>(page[1024 + 1])) + " " + text.substr(0, text.find(' '));
  };
  EXPECT_EQ(entry("10.1.2.3:4420"), "1 10.1.2.3");
  EXPECT_EQ(entry("[fd00::1]:4420"), "2 fd00::1");
  EXPECT_EQ(entry("[::ffff:10.1.2.3]:4420"), "1 10.1.2.3");
}

TEST(DiscoveryPage, ShowsForeignHostsWhatTheyHaveASecretFor) {
  block::Exports::Targets targets;
  for (const auto& [name, hosts] : {std::pair(std::string("open"), std::vector<block::HostEntry>{}),
                                    {"named", {{.name = "nqn.host"}}},
                                    {"proven", {{.name = "nqn.host", .secret = "DHHC-1:..."}}}}) {
    targets.emplace(name, std::make_shared<block::Target>(block::Target{.name = name, .hosts = hosts}));
  }
  const auto count = [&targets](block::Origin from) {
    const DiscoveryRequest request{.host_nqn = "nqn.host", .from = from};
    return read_at<Le64>(discovery_page(targets, request, {{.id = 1, .address = Address::loopback(4420)}}, 1), 8);
  };
  EXPECT_EQ(count(block::Origin::trusted), 4U);  // and itself
  EXPECT_EQ(count(block::Origin::foreign), 2U);
}

TEST(DiscoveryPage, ListsATargetAtItsOwnGatewaysOnly) {
  const block::Exports::Targets targets{{"vm", std::make_shared<block::Target>(block::Target{.name = "vm"})}};
  block::Paths paths;
  std::vector<Port> ports;
  for (uint16_t number = 1; number <= 250; ++number) {
    paths.add({.number = number});
    ports.push_back({.id = number, .address = Address::loopback(number)});
  }
  const DiscoveryRequest request{.host_nqn = "nqn.host", .from = block::Origin::trusted, .paths = &paths, .gateway = 9};
  EXPECT_EQ(read_at<Le64>(discovery_page(targets, request, ports, 1), 8),
            paths.of_target("vm", 9).gateways().size() + paths.of_target("", 9).gateways().size());
}

TEST(DiscoveryPage, TellsWhoMustComeByTls) {
  block::Exports::Targets targets;
  for (const auto& [name, key] : {std::pair("a", ""), {"b", "NVMeTLSkey-1:..."}}) {
    targets.emplace(name, std::make_shared<block::Target>(
                              block::Target{.name = name, .hosts = {{.name = "nqn.host", .tls_key = key}}}));
  }
  // Each entry's TREQ and SECTYPE, itself first.
  const auto security = [&targets](block::Origin from, bool tls_required) {
    const DiscoveryRequest request{.host_nqn = "nqn.host", .from = from, .tls_required = tls_required};
    const Page page = discovery_page(targets, request, {{.id = 1, .address = Address::loopback(4420)}}, 1);
    std::vector<std::pair<int, int>> entries;
    for (size_t at = 1024; at < page.size(); at += 1024) {
      entries.emplace_back(std::to_integer<int>(page[at + 3]), std::to_integer<int>(page[at + 768]));
    }
    return entries;
  };
  const std::pair plain(4, 0);
  const std::pair by_tls(5, 2);
  EXPECT_THAT(security(block::Origin::trusted, false), ElementsAre(plain, plain, by_tls));
  EXPECT_THAT(security(block::Origin::foreign, false), ElementsAre(plain, by_tls));
  EXPECT_THAT(security(block::Origin::trusted, true), ElementsAre(plain, by_tls));
}

TEST_F(Discovery, HasNoNamespacesAndNoIoQueues) {
  EXPECT_EQ(rig.call(*host, admin_command(Admin::identify, 2), {.wanted = 4096}).status, status::invalid_field.code());
  auto io = rig.host();
  const auto reply = rig.run(&TestHost::connect, io.get(), std::string(kDiscoveryNqn), uint16_t{1}, uint16_t{3});
  EXPECT_NE(reply.status, 0);
}

}  // namespace
}  // namespace cairn::nvmf
