// What people are told about volumes, and what qemu-img is called with.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands.h"
#include "cli/disk_image.h"
#include "cli/initiators.h"
#include "cli/program.h"

namespace cairn::cli {
namespace {

using nlohmann::json;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

json volume() {
  return {{"id", "0123456789abcdef0123456789abcdef"},
          {"name", "vm1"},
          {"bytes", 10ull << 30},
          {"block_bytes", 512},
          {"mapped_bytes", 4 << 20},
          {"snapshots", 2},
          {"source", "golden@1"},
          {"targets",
           {{{"name", "db"}, {"number", 3}, {"namespace", 3}, {"lun", 2}, {"nqn", "nqn.x:db"}, {"iqn", "iqn.x:db"}}}}};
}

json serving(const char* nvme, const char* iscsi) {
  json gateways = json::array();
  if (nvme != nullptr) gateways.push_back({{"service", "nvmf"}, {"address", nvme}});
  if (iscsi != nullptr) gateways.push_back({{"service", "iscsi"}, {"address", iscsi}});
  return {{"gateways", gateways}};
}

TEST(Initiators, AreToldToUseAllNodesOfACluster) {
  json status = serving("10.0.0.7:4420", "10.0.0.7:3260");
  status["pools"] = json::array({{{"replicas", 3U}}});
  const auto text = how_to_connect(volume(), status, "http://10.0.0.7:7070");
  EXPECT_THAT(text, HasSubstr("  nvme connect-all -t tcp -a 10.0.0.7 -s 4420 --ctrl-loss-tmo=-1\n"));
  EXPECT_THAT(text, HasSubstr("  iscsiadm -m node -T iqn.x:db --login\n"));
}

TEST(ReachableAddress, ReplacesAWildcard) {
  const auto reached = [](const char* address, const char* admin) {
    return reachable_address(address, admin).to_string();
  };
  EXPECT_EQ(reached("0.0.0.0:2049", "http://10.0.0.7:7070"), "10.0.0.7:2049");
  EXPECT_EQ(reached("[::]:2049", "https://[fd00::7]"), "[fd00::7]:2049");
  EXPECT_EQ(reached("0.0.0.0:2049", "http://[::1]:7070"), "127.0.0.1:2049");
  EXPECT_EQ(reached("[::]:2049", "http://127.0.0.1:7070"), "[::1]:2049");
  EXPECT_EQ(reached("http://0.0.0.0:7070", "http://0.0.0.0:7070"), "127.0.0.1:7070");
  EXPECT_EQ(reached("10.0.1.7:2049", "http://10.0.0.7:7070"), "10.0.1.7:2049");
  EXPECT_EQ(reached("https://storage.example", "https://storage.example"), "storage.example");
}

TEST(Initiators, AreToldExactCommands) {
  const auto text = how_to_connect(volume(), serving("10.0.0.7:4420", "10.0.0.7:3260"), "http://10.0.0.7:7070");
  for (const char* line : {"  nvme connect -t tcp -a 10.0.0.7 -s 4420 -n nqn.x:db\n",
                           "  /dev/disk/by-id/nvme-uuid.01234567-89ab-cdef-0123-456789abcdef\n",
                           "  iscsiadm -m discovery -t sendtargets -p 10.0.0.7:3260\n",
                           "  iscsiadm -m node -T iqn.x:db -p 10.0.0.7:3260 --login\n",
                           "  /dev/disk/by-path/ip-10.0.0.7:3260-iscsi-iqn.x:db-lun-2\n"}) {
    EXPECT_THAT(text, HasSubstr(line));
  }
  EXPECT_THAT(how_to_connect(volume(), serving("10.0.0.7:4420", nullptr), ""), Not(HasSubstr("iscsi")));
  EXPECT_EQ(how_to_connect(volume(), serving(nullptr, nullptr), ""), "");
  EXPECT_EQ(how_to_connect({{"name", "vm1"}}, serving("10.0.0.7:4420", nullptr), ""), "");
}

TEST(Initiators, GetAnAddressThatLeadsSomewhere) {
  const auto find = [](const char* address, const char* admin) {
    return find_service(serving(nullptr, address), "iscsi", admin)->to_string();
  };
  EXPECT_EQ(find("0.0.0.0:3260", "http://node7:7070"), "node7:3260");
  EXPECT_EQ(find("[::]:3260", "http://[fe80::7]:7070"), "[fe80::7]:3260");
  EXPECT_EQ(find("0.0.0.0:3260", "http://0.0.0.0:7070"), "127.0.0.1:3260");
  EXPECT_EQ(find("[::1]:3260", "http://node7:7070"), "[::1]:3260");
  EXPECT_FALSE(find_service(serving(nullptr, "127.0.0.1:1"), "nvmf", ""));
}

TEST(Images, AreCopiedByQemuWithoutASecretInItsArguments) {
  const DiskImage image{.path = "a:b.qcow2", .format = "qcow2", .bytes = 512};
  const IscsiDisk volume{"[::1]:3260", "iqn.t", "iqn.h", "the-secret"};
  const char* secret = "secret,id=chap,file=/dev/stdin";
  const char* options =
      "driver=iscsi,transport=tcp,portal=[::1]:3260,target=iqn.t,lun=0,initiator-name=iqn.h,user=iqn.h,"
      "password-secret=chap";
  EXPECT_THAT(import_arguments(image, volume, false),
              ElementsAre("qemu-img", "convert", "-p", "-n", "-W", "--object", secret, "-f", "qcow2",
                          "--target-image-opts", "./a:b.qcow2", options));
  EXPECT_THAT(import_arguments(image, volume, true), testing::Contains("--target-is-zero"));
  EXPECT_THAT(export_arguments(volume, "/tmp/-a.vmdk", format_of("/tmp/-a.vmdk")),
              ElementsAre("qemu-img", "convert", "-p", "--object", secret, "-O", "vmdk", "--image-opts", options,
                          "/tmp/-a.vmdk"));
  EXPECT_EQ(format_of("disk.img"), "raw");
  EXPECT_EQ(format_of("qcow2"), "raw");
}

TEST(Images, TellHowFarTheyAre) {
  EXPECT_EQ(find_percent("    (12.50/100%)\r    (25.00/100%)\r"), 25.0);
  for (const char* nothing : {"", "(", "/100%)", "(x/100%)", "(1.5 /100%)", "    (25.0"}) {
    EXPECT_FALSE(find_percent(nothing)) << nothing;
  }
}

TEST(Program, SaysWhatItSaysAndHowItEnds) {
  std::string output;
  const auto listen = [&output](std::string_view piece) { output += piece; };
  // More than a pipe holds, on both.
  const auto end = run_program(
      {"sh", "-c", "head -c 300000 /dev/zero | tee /dev/stderr; printf %s \"$1\"; exit 3", "sh", "a b"}, listen);
  ASSERT_TRUE(end);
  EXPECT_EQ(end->exit_code, 3);
  EXPECT_EQ(end->errors.size(), 300'000u);
  EXPECT_EQ(output.size(), 300'003u);
  EXPECT_TRUE(output.ends_with("a b"));
  EXPECT_EQ(run_program({"sh", "-c", "kill -9 $$"}, listen)->exit_code, 137);
  EXPECT_EQ(run_program({"no-such-program"}, listen).error().message, "no-such-program isn't installed");
}

TEST(Render, VolumesSayWhereTheyAreServed) {
  const auto list = render_volumes({{"volumes", {volume()}}}, Style(false));
  EXPECT_THAT(list, HasSubstr("vm1     10.0 GiB          2  db (3)"));
  EXPECT_THAT(list, HasSubstr("golden@1"));
  const auto one = render_volume(volume(), Style(false));
  for (const char* line :
       {"size       10.0 GiB, blocks of 512 bytes\n", "written    4.00 MiB\n", "target     db (3)\n"}) {
    EXPECT_THAT(one, HasSubstr(line));
  }
  EXPECT_THAT(render_snapshots({{"snapshots", {{{"volume", "vm1"}, {"name", "monday"}}}}}, Style(false)),
              HasSubstr("vm1@monday"));
  const json targets = {
      {"targets",
       {{{"name", "db"}, {"hosts", {{{"name", "iqn.h"}}}}, {"volumes", {{{"name", "vm1"}, {"number", 3}}}}}}}};
  EXPECT_THAT(render_targets(targets, Style(false)), HasSubstr("db      1      vm1 (3)"));
}

json used(uint64_t time_us, uint64_t fast, uint64_t slow, uint64_t errors) {
  const json durations = {{{"below_us", 64}, {"operations", fast}}, {{"below_us", 4096}, {"operations", slow}}};
  const json reads = {{"operations", fast + slow},
                      {"bytes", 4096 * (fast + slow)},
                      {"errors", errors},
                      {"total_us", 50 * fast + 3000 * slow},
                      {"durations", durations}};
  return {{"time_us", time_us}, {"volumes", {{{"name", "vm1"}, {"read", reads}, {"limit_waited_us", errors}}}}};
}

TEST(Rates, AreWhatHappenedBetweenTwoAnswers) {
  const json rates = rates_between(used(1'000'000, 100, 100, 1), used(3'000'000, 1'190, 110, 4));
  EXPECT_EQ(rates["seconds"], 2.0);
  const json volume = rates["volumes"][0];
  EXPECT_EQ(volume["read"], (json{{"operations_per_second", 550.0},
                                  {"bytes_per_second", 550.0 * 4096},
                                  {"errors", 3},
                                  {"mean_us", (50 * 1090 + 3000 * 10) / 1100},
                                  {"p99_us", 64}}));
  EXPECT_EQ(volume["write"]["operations_per_second"], 0.0);
  EXPECT_THAT(render_rates(rates, Style(false)), HasSubstr("vm1         550  2.15 MiB  76us  64us"));
  // The node has started anew.
  EXPECT_EQ(rates_between(used(9'000'000, 500, 0, 0), used(1'000'000, 10, 0, 0))["volumes"][0]["read"]["errors"], 0);
  EXPECT_THAT(render_rates(rates_between({}, {}), Style(false)), HasSubstr("no volume"));
}

TEST(Render, LimitsAreNamed) {
  EXPECT_EQ(limits_of({{"limits", {{"iops", 0}, {"bytes_per_second", 0}}}}), "");
  EXPECT_EQ(limits_of({{"limits", {{"iops", 5000}, {"burst_iops", 10000}, {"bytes_per_second", 200 << 20}}}}),
            "5000 operations/s (burst 10000), 200 MiB/s");
}

}  // namespace
}  // namespace cairn::cli
