#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "node/devices/hardware/smart_report.h"
#include "node/devices/hardware/sysfs_disk.h"

namespace cairn::node {
namespace {

using DiskState = admin::SmartStatus::State;

TEST(SmartReport, IsJudgedByItsProtocol) {
  struct Row {
    std::string protocol;
    std::string members;
    DiskState state;
    std::optional<int64_t> wear{};
  };
  const auto attribute = [](const std::string& members) {
    return R"("ata_smart_attributes":{"table":[{)" + members + "}]}";
  };
  const std::string phison = R"("model_family":"Phison Driven SSDs",)";
  const std::vector<Row> rows{
      {"ATA", phison + attribute(R"("name":"SSD_Life_Left","value":98,"raw":{"string":"2"})"), DiskState::warning, 98},
      {"ATA", phison + attribute(R"("name":"SSD_Life_Left","value":2,"raw":{"string":"98"})"), DiskState::ok, 2},
      {"ATA", phison + attribute(R"("name":"SSD_Life_Left","value":98,"raw":{"string":"98"})"), DiskState::ok, 2},
      {"ATA", attribute(R"("name":"SSD_Life_Left","value":98,"raw":{"string":"2"})"), DiskState::ok, 2},
      {"ATA", R"("smartctl":{"exit_status":100})", DiskState::ok},
      {"ATA", R"("smartctl":{"exit_status":24})", DiskState::failing},
      {"ATA", R"("ata_smart_data":{"self_test":{"status":{"passed":false}}})", DiskState::warning},
      {"ATA", R"("smartctl":{"exit_status":128})", DiskState::warning},
      {"SCSI", R"("scsi_self_test_1":{"result":{"value":7}})", DiskState::warning},
      {"SCSI",
       R"("scsi_self_test_0":{"code":{"value":2},"result":{"value":0}},)"
       R"("scsi_self_test_1":{"result":{"value":7}})",
       DiskState::ok},
      {"NVMe", R"("nvme_self_test_log":{"table":[{"self_test_result":{"value":7}}]})", DiskState::warning},
      {"NVMe", R"("nvme_self_test_log":{"table":[{"self_test_result":{"value":4}}]})", DiskState::ok},
      {"ATA", R"("temperature":{"current":61})", DiskState::hot},
      {"ATA", attribute(R"("name":"Current_Pending_Sector","raw":{"string":"8"})"), DiskState::warning},
      {"ATA", attribute(R"x("name":"Reallocated_Sector_Ct","raw":{"value":65536,"string":"0 (0 1)"})x"), DiskState::ok},
      {"ATA", attribute(R"("name":"Wear_Leveling_Count","value":97)"), DiskState::ok, 3},
      {"ATA", attribute(R"("id":233,"name":"Media_Wearout_Indicator","value":2)"), DiskState::warning, 98},
      {"ATA", attribute(R"("name":"SSD_Life_Left","value":0,"raw":{"string":"0"})"), DiskState::warning, 100},
      {"ATA", attribute(R"("name":"SSD_Life_Left","value":0,"raw":{"string":"97"})"), DiskState::ok},
      {"ATA", attribute(R"("name":"Remaining_Lifetime_Perc","value":2)"), DiskState::warning, 98},
      {"ATA", attribute(R"("name":"Lifetime_Remaining%","value":3)"), DiskState::warning, 97},
      {"ATA", attribute(R"("name":"Lifetime_Left","value":50},{"name":"Remaining_Life","value":100)"), DiskState::ok,
       50},
      {"ATA", attribute(R"("name":"Perc_Rated_Life_Used","value":3,"raw":{"string":"97"})"), DiskState::warning, 97},
      {"ATA", attribute(R"("name":"Percent_Life_Used","value":0,"raw":{"string":"120"})"), DiskState::warning, 100},
      {"ATA", attribute(R"("name":"Percent_Life_Used","value":0,"raw":{"string":"0"})"), DiskState::ok},
      {"ATA", attribute(R"("name":"Percent_Life_Remaining","value":2)"), DiskState::warning, 98},
      {"ATA", attribute(R"("id":230,"name":"Media_Wearout_Indicator","value":2)"), DiskState::ok},
      {"ATA", attribute(R"("name":"Uncorrectable_Error_Cnt","raw":{"string":"3"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"Uncorrectable_ECC_Ct","raw":{"string":"500"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"Pending_Sector_Count","raw":{"string":"3"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"New_Bad_Blk_Count","raw":{"string":"60"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"New_Bad_Block_Count","raw":{"string":"60"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"Realloc_Flash_Blocks_Ct","raw":{"string":"60"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"Reported_Uncorr_Errors","raw":{"string":"60"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"Offline_UErr_Media_Scan","raw":{"string":"60"})"), DiskState::warning},
      {"ATA", attribute(R"("name":"Reallocate_NAND_Blk_Cnt","raw":{"string":"60"})"), DiskState::warning},
      {"ATA", R"("ata_device_statistics":{"pages":[{"number":7,"table":[{"offset":8,"value":5}]}]})", DiskState::ok, 5},
      {"ATA", R"("ata_smart_attributes":{"table":[1,{"name":2,"raw":[]}]},"temperature":"x")", DiskState::ok},
      {"SCSI", R"("scsi_percentage_used_endurance_indicator":7)", DiskState::ok, 7},
      {"SCSI", R"("endurance_used":{"current_percent":95})", DiskState::warning, 95},
      {"SCSI", R"("scsi_pending_defects":{"count":2})", DiskState::warning},
      {"SCSI", R"("scsi_grown_defect_list":300)", DiskState::warning},
      {"SCSI", R"("scsi_error_counter_log":{"read":{"total_uncorrected_errors":1}})", DiskState::warning},
      {"SCSI", R"("smart_status":{"passed":false,"scsi":{"asc":93,"ascq":16}})", DiskState::failing},
      {"SCSI", R"("smart_status":{"passed":false,"scsi":{"asc":11,"ascq":1}})", DiskState::hot},
      {"SCSI", R"("smart_status":{"passed":false,"scsi":{"asc":11,"ascq":2}})", DiskState::ok},
      {"SCSI", R"("smart_status":{"passed":false,"scsi":{"asc":11,"ascq":5}})", DiskState::warning},
      {"SCSI", R"("smart_status":{"passed":false,"scsi":{"asc":11,"ascq":12}})", DiskState::hot},
      {"NVMe", R"("nvme_smart_health_information_log":{"percentage_used":2,"media_errors":1})", DiskState::warning, 2},
      {"NVMe", R"("smart_status":{"passed":false,"nvme":{"value":2}},"smartctl":{"exit_status":8})", DiskState::hot},
      {"NVMe", R"("smart_status":{"passed":false,"nvme":{"value":3}})", DiskState::failing}};
  for (const Row& row : rows) {
    admin::DeviceHardware hardware{.media = "hdd"};
    std::string report = R"({"smart_status":{"passed":true},"device":{"protocol":")";
    apply_smart_report(report.append(row.protocol).append("\"},").append(row.members).append("}"), hardware);
    EXPECT_EQ(hardware.smart.state, row.state) << report;
    EXPECT_EQ(hardware.smart.wear_percent, row.wear) << report;
  }
}

TEST(SmartReport, OnlyNewDataWithdrawsAWarning) {
  constexpr std::string_view kDenied = R"({"smartctl":{"exit_status":2,"messages":[{"string":"Permission denied"}]}})";
  admin::DeviceHardware hardware;
  apply_smart_report(R"({"smart_status":{"passed":false},"serial_number":"Z1"})", hardware);
  for (const std::string_view output :
       std::vector<std::string_view>{"", "{", "[]", kDenied, R"({"smartctl":{"exit_status":3}})"}) {
    apply_smart_report(output, hardware);
    EXPECT_EQ(hardware.smart.state, DiskState::failing);
    EXPECT_EQ(hardware.serial, "Z1");
  }
  EXPECT_TRUE(hardware.smart.standby);
  apply_smart_report(R"({"smart_status":{"passed":true}})", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::ok);
  apply_smart_report(kDenied, hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::unknown);
  EXPECT_THAT(hardware.smart.findings, testing::ElementsAre("no SMART data: Permission denied"));
}

TEST(SmartReport, AsksForEverySelfTestLog) {
  EXPECT_THAT(smartctl_arguments({.name = "nvme0n1"}), testing::Contains("--device=nvme,0xffffffff"));
  EXPECT_THAT(smartctl_arguments({.name = "sda"}),
              testing::IsSupersetOf({"--log=selftest", "--log=xselftest", "--device=auto"}));
}

TEST(SmartReport, OnlyAPassedExtendedTestWithdrawsAFailedSelfTest) {
  const auto check = [](const char* protocol, const std::string& failure, const auto& log_with) {
    admin::DeviceHardware hardware;
    const auto state_after = [&](const std::string& members) {
      apply_smart_report(R"({"smart_status":{"passed":true},"ata_smart_attributes":{"table":[{}]},)"
                         R"("scsi_error_counter_log":{"read":{}},"device":{"protocol":")" +
                             std::string(protocol) + "\"}," + members + "}",
                         hardware);
      return hardware.smart.state;
    };
    SCOPED_TRACE(protocol);
    EXPECT_EQ(state_after(failure), DiskState::warning);
    EXPECT_EQ(state_after(R"("smartctl":{"exit_status":4})"), DiskState::warning);
    EXPECT_EQ(state_after(log_with("1", "0")), DiskState::warning);
    EXPECT_EQ(state_after(log_with("2", "16")), DiskState::warning);  // It has not completed.
    EXPECT_EQ(state_after(log_with("2", "0")), DiskState::ok);
    EXPECT_EQ(state_after(log_with("1", "0")), DiskState::ok);
  };
  int hour = 0;
  const auto ata = [&](const std::string& type, const std::string& result) {
    return R"("ata_smart_self_test_log":{"standard":{"table":[{"type":{"value":)" + type + R"(},"status":{"value":)" +
           result + R"(},"lifetime_hours":)" + std::to_string(++hour) + "}]}}";
  };
  const auto nvme = [&](const std::string& type, const std::string& result) {
    return R"("nvme_self_test_log":{"table":[{"self_test_code":{"value":)" + type +
           R"(},"self_test_result":{"value":)" + result + R"(},"power_on_hours":)" + std::to_string(++hour) + "}]}";
  };
  const auto scsi = [&](const std::string& type, const std::string& result) {
    return R"("scsi_self_test_0":{"code":{"value":)" + type + R"(},"result":{"value":)" + result +
           R"(},"power_on_time":{"hours":)" + std::to_string(++hour) + "}}";
  };
  const std::string flagged = R"("smartctl":{"exit_status":128},"power_on_time":{"hours":0})";
  check("ATA", flagged, ata);
  check("ATA", flagged, [&](const std::string& type, const std::string& result) {
    std::string log = ata(type, result);
    return log.replace(log.find("standard"), 8, "extended");
  });
  check("NVMe", nvme("2", "7"), nvme);
  check("SCSI", scsi("2", "7"), scsi);
}

TEST(SmartReport, OnlyANewerExtendedTestClearsAnAtaFailure) {
  const auto entry = [](int type, int status, int hour) {
    return fmt::format(R"({{"type":{{"value":{}}},"status":{{"value":{}}},"lifetime_hours":{}}},)", type, status, hour);
  };
  const auto quick = [&](int hour) { return entry(1, 0, hour); };
  const auto full = [&](int hour) { return entry(2, 0, hour); };
  const auto failed = [&](int hour) { return entry(2, 121, hour); };
  admin::DeviceHardware hardware;
  const auto state_at = [&](int hour, bool passed, const std::string& standard, const std::string& extended) {
    std::string report = R"({"smart_status":{"passed":true},"device":{"protocol":"ATA"},)";
    report += R"("ata_smart_attributes":{"table":[{"id":197}]},"power_on_time":{"hours":)" + std::to_string(hour);
    report += R"(},"ata_smart_data":{"self_test":{"status":{"passed":)" + std::string(passed ? "true" : "false");
    report += R"(}}},"ata_smart_self_test_log":{"standard":{"table":[)" + standard;
    apply_smart_report(report + R"({}]},"extended":{"table":[)" + extended + "{}]}}}", hardware);
    return hardware.smart.state;
  };
  // Only the status byte shows the failure.
  EXPECT_EQ(state_at(10, false, full(5), ""), DiskState::warning);
  EXPECT_EQ(state_at(11, true, full(5), full(10)), DiskState::warning);
  EXPECT_EQ(state_at(12, true, quick(12) + full(5), ""), DiskState::warning);
  EXPECT_THAT(hardware.smart.findings, testing::ElementsAre(testing::EndsWith("power-on hour 10")));
  EXPECT_EQ(state_at(13, true, full(13) + quick(12), ""), DiskState::ok);
  // Only one log shows it, and becomes unreadable.
  EXPECT_EQ(state_at(30, false, full(13), failed(20) + full(13)), DiskState::warning);
  EXPECT_EQ(state_at(30, true, full(13), ""), DiskState::warning);
  EXPECT_EQ(state_at(30, true, quick(30), quick(30) + full(13)), DiskState::warning);
  EXPECT_EQ(state_at(30, true, quick(30), quick(30) + full(30) + failed(20)), DiskState::ok);
  // The hours in the log have wrapped.
  EXPECT_EQ(state_at(65'540, false, failed(4), ""), DiskState::warning);
  EXPECT_EQ(state_at(65'541, true, "", full(65'000)), DiskState::warning);
}

TEST(SmartReport, AFailedSelfTestOutlastsRejectedReportsAndGarbledSerialNumbers) {
  admin::DeviceHardware hardware{.serial = "A", .smart = {.state = DiskState::failing}};
  apply_smart_report(R"({"device":{"protocol":"ATA"},"smartctl":{"exit_status":128}})", hardware);
  apply_smart_report(R"({"serial_number":"?","smart_status":{"passed":false}})", hardware);
  apply_smart_report(R"({"serial_number":"A","smart_status":{"passed":true}})", hardware);
  EXPECT_THAT(hardware.smart.findings, testing::ElementsAre("it has failed a self-test"));
}

TEST(SmartReport, AFailedPowerModeCheckIsNotStandby) {
  const std::string skipped = R"({"smartctl":{"exit_status":3,"messages":[{"string":"Device is in )";
  admin::DeviceHardware hardware{.smart = {.state = DiskState::ok}};
  apply_smart_report(skipped + R"x(STANDBY mode, exit(3)"}]}})x", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::ok);
  apply_smart_report(skipped + R"x(SLEEP mode, exit(3)"}]}})x", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::unknown);
  EXPECT_FALSE(hardware.smart.standby);
  EXPECT_THAT(hardware.smart.findings, testing::ElementsAre(testing::HasSubstr("power mode")));
}

TEST(SmartReport, KeepsAWarningWhileTheCountersCannotBeRead) {
  const std::string passed = R"({"smart_status":{"passed":true},"device":{"protocol":"ATA"})";
  admin::DeviceHardware hardware{.smart = {.state = DiskState::warning}};
  apply_smart_report(passed + "}", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::warning);
  apply_smart_report(passed + R"(,"ata_smart_attributes":{"table":[{"id":197}]}})", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::ok);
}

TEST(SmartReport, AnotherDiskInheritsNoWarning) {
  const std::string passed = R"({"smart_status":{"passed":true},"device":{"protocol":"SCSI"},"serial_number":)";
  admin::DeviceHardware hardware{.serial = "OLD", .smart = {.state = DiskState::failing}};
  apply_smart_report(passed + R"("OLD"})", hardware);
  apply_smart_report(R"({"serial_number":"NEW"})", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::failing);
  EXPECT_EQ(hardware.serial, "OLD");
  apply_smart_report(passed + R"("NEW"})", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::ok);
  EXPECT_EQ(hardware.serial, "NEW");
}

TEST(SmartReport, KeepsAFailureWhileTheSelfAssessmentCannotBeRead) {
  const std::string passed = R"({"smart_status":{"passed":true},"smartctl":{"exit_status":4,"messages":[)";
  admin::DeviceHardware hardware{.smart = {.state = DiskState::failing}};
  apply_smart_report(passed + R"({"string":"Warning: This result is based on an Attribute check."}]}})", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::failing);
  apply_smart_report(passed + "]}}", hardware);
  EXPECT_EQ(hardware.smart.state, DiskState::ok);
}

class SysfsDiskTest : public testing::Test {
 protected:
  void SetUp() override { put("sda/queue/rotational", "1"); }
  void TearDown() override { std::filesystem::remove_all(root_); }
  void put(const char* name, const char* text) const {
    std::filesystem::create_directories((root_ / name).parent_path());
    std::ofstream(root_ / name) << text << "\n";
  }
  SysfsDisk disk(const char* name) const { return SysfsDisk::read(root_ / name).value(); }

  const std::filesystem::path root_ = testing::TempDir() + "sysfs-disk-" + std::to_string(::getpid());
};

TEST_F(SysfsDiskTest, IsEncryptedOnlyIfAllDisksBelowAre) {
  EXPECT_FALSE(is_on_dm_crypt(root_ / "sda"));
  put("dm-2/slaves/dm-0/dm/uuid", "CRYPT-LUKS2-0123-one");
  put("dm-2/part1/partition", "1");
  EXPECT_TRUE(is_on_dm_crypt(root_ / "dm-2"));
  EXPECT_TRUE(is_on_dm_crypt(root_ / "dm-2/part1"));
  put("dm-2/slaves/dm-1/dm/uuid", "CRYPT-INTEGRITY-two");
  EXPECT_FALSE(is_on_dm_crypt(root_ / "dm-2"));
}

TEST_F(SysfsDiskTest, RefusesZones) {
  for (const char* model : {"host-managed", "host-aware"}) {
    put("sda/queue/zoned", model);
    EXPECT_EQ(disk("sda").check_usable("/dev/sda").code(), Errc::unsupported);
  }
  put("sda/queue/zoned", "none");
  EXPECT_TRUE(disk("sda").check_usable("/dev/sda"));
  put("sda/device/vpd_pgb1", "........\x12");
  EXPECT_EQ(disk("sda").zoned, "host-aware");
  put("sda/device/vpd_pgb1", "........\xa2");  // drive-managed
  EXPECT_TRUE(disk("sda").check_usable("/dev/sda"));
}

TEST_F(SysfsDiskTest, NoticesALargeWriteUnit) {
  put("sda/queue/physical_block_size", "4096");
  EXPECT_FALSE(disk("sda").write_unit_warning());
  put("sda/queue/minimum_io_size", "65536");
  EXPECT_THAT(disk("sda").write_unit_warning(), testing::Optional(testing::HasSubstr("64KiB")));
}

TEST_F(SysfsDiskTest, FindsTheDiskBelowAnEncryptedPartition) {
  put("sda/device/vendor", "ATA     ");
  put("sda/sda1/partition", "1");
  put("dm-0/queue/rotational", "1");
  std::filesystem::create_directory(root_ / "dm-0/slaves");
  std::filesystem::create_symlink("../../sda/sda1", root_ / "dm-0/slaves/sda1");
  EXPECT_THAT(smartctl_arguments(disk("dm-0")), testing::IsSupersetOf({"--device=sat", "/dev/sda"}));
  put("dm-0/slaves/sdb/size", "1");
  EXPECT_EQ(disk("dm-0").name, "dm-0");
  put("dm-0/dm/uuid", "mpath-35000");
  EXPECT_THAT(disk("dm-0").name, testing::StartsWith("sd"));
}

TEST_F(SysfsDiskTest, FindsTheDrivesBelowNamespacesAndArrays) {
  for (const char* file : {"nvme0/nvme0n1/queue/rotational", "nvme0/nvme0n2/queue/rotational", "md0/queue/rotational"})
    put(file, "0");
  put("sda/sda1/partition", "1");
  std::filesystem::create_directory(root_ / "md0/slaves");
  std::filesystem::create_symlink("../../sda/sda1", root_ / "md0/slaves/sda1");
  std::filesystem::create_symlink("../../nvme0/nvme0n2", root_ / "md0/slaves/nvme0n2");
  EXPECT_THAT(disk("nvme0/nvme0n1").drives, testing::ElementsAre("nvme0"));
  EXPECT_THAT(disk("md0").drives, testing::ElementsAre("nvme0", "sda"));
}

TEST_F(SysfsDiskTest, CountsBothActuatorsOfASasDiskAsOneDrive) {
  const std::string first = "end_device-0:1/target0:0:1/0:0:1:0/block/sdb";
  const std::string second = "end_device-0:1/target0:0:1/0:0:1:1/block/sdc";
  constexpr const char* k7200Rpm = "....\x1c\x20";
  put((first + "/queue/rotational").c_str(), "1");
  put((first + "/device/vpd_pgb1").c_str(), k7200Rpm);
  EXPECT_THAT(disk(first.c_str()).drives, testing::ElementsAre("sdb"));
  put((second + "/queue/rotational").c_str(), "1");
  EXPECT_THAT(disk(second.c_str()).drives, testing::ElementsAre("sdc"));
  put((second + "/device/vpd_pgb1").c_str(), k7200Rpm);
  EXPECT_THAT(disk(first.c_str()).drives, testing::ElementsAre("target0:0:1"));
  EXPECT_THAT(disk(second.c_str()).drives, testing::ElementsAre("target0:0:1"));
}

}  // namespace
}  // namespace cairn::node
