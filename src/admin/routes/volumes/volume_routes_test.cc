// Volumes, snapshots and targets by the admin API.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;
using testing::Not;

class VolumeApiTest : public ApiTest {
 protected:
  json get(const std::string& path) { return json::parse(call("GET", path).body); }
  std::string post(const std::string& path, const json& body) { return outcome(call("POST", path, body.dump())); }
};

TEST_F(VolumeApiTest, AWidthIsANumberOfGroupsOrAll) {
  const auto create = [this](const json& width) {
    return call("POST", "/v1/volumes", json{{"name", "v"}, {"bytes", 4096}, {"width", width}}.dump());
  };
  for (const json& bad : json::parse(R"([0, -1, 1.5, 257, 4294967295, "", "wide", true, [1]])"))
    EXPECT_EQ(create(bad).status, 400) << bad;
  EXPECT_EQ(create("all").status, 201);
}

TEST_F(VolumeApiTest, AStagedVolumeIsHiddenAndCanOnlyBeRemoved) {
  block::StagedVolumes* staged = &world_.manager->staged();
  const block::StagedContent content{.job = Id128{{1}}, .backup = "b", .bytes = 4096};
  const client::CallContext context;
  const Id128 id = world_.loop.run(&block::StagedVolumes::begin_restore, staged, content, context).value().volume;
  ASSERT_TRUE(world_.loop.run(&block::StagedVolumes::complete_restore, staged, id, content, context));
  const std::string name = world_.manager->catalog().find(id)->name;
  EXPECT_EQ(get("/v1/volumes")["volumes"], json::array());
  EXPECT_EQ(get("/v1/snapshots")["snapshots"], json::array());
  for (const std::string& given : {name, "id:" + id.to_string()}) {
    EXPECT_EQ(call("GET", "/v1/volumes/" + given).status, 404);
    EXPECT_THAT(post("/v1/volumes/" + given + "/rename", {{"name", "v"}}), HasSubstr("404"));
    EXPECT_THAT(post("/v1/volumes", {{"name", "v"}, {"clone_of", given}}), HasSubstr("404"));
  }
  EXPECT_TRUE(world_.run(&block::VolumeManager::remove, name, true));
}

TEST_F(VolumeApiTest, AVolumeTellsWhereItIsServed) {
  EXPECT_EQ(post("/v1/volumes", {{"name", "first"}, {"bytes", 4096}}), "201 ");
  const auto made = call("POST", "/v1/volumes", R"({"name": "vm", "bytes": 8388608, "block_bytes": 4096})");
  ASSERT_EQ(made.status, 201) << made.body;
  json volume = json::parse(made.body);
  EXPECT_EQ(volume["id"].get<std::string>().size(), 32u);
  EXPECT_GT(volume["created_unix_ns"], 0);
  volume.erase("id");
  volume.erase("created_unix_ns");
  for (const char* name : {"nqn", "iqn"}) volume["targets"][0].erase(name);
  EXPECT_EQ(volume, json::parse(R"({"name": "vm", "bytes": 8388608, "block_bytes": 4096, "source": "", "snapshots": 0,
      "limits": {"iops": 0, "burst_iops": 0, "bytes_per_second": 0, "burst_bytes_per_second": 0},
      "may_have_lost": false, "pool": "default", "width": "all",
      "targets": [{"name": "default", "number": 2, "namespace": 2, "lun": 1}]})"));
  ASSERT_TRUE(world_.write("vm", 0, std::string(4096, 'a')));
  EXPECT_EQ(get("/v1/volumes/vm")["mapped_bytes"], 4 << 20);
  world_.client.set_missing({engine::GroupId(1)});
  const json hidden = get("/v1/volumes/vm");
  EXPECT_EQ(hidden["bytes"], 8 << 20);
  EXPECT_FALSE(hidden.contains("mapped_bytes"));
  const json list = get("/v1/volumes")["volumes"];
  ASSERT_EQ(list.size(), 2u);
  EXPECT_EQ(list[1]["name"], "vm");
  EXPECT_FALSE(list[1].contains("mapped_bytes"));
  EXPECT_EQ(json::parse(call("POST", "/v1/volumes", R"({"name": "x", "bytes": 512, "target": null})").body)["targets"],
            json::array());
}

Task<void> end_manager_term_soon(block::BlockWorld* world) {
  (void)co_await world->loop.sleep(milliseconds(10));
  co_await world->manager->end_term();
}

TEST_F(VolumeApiTest, NoResponseComesFromTheCatalogOfAFormerManager) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  for (const char* path : {"/v1/volumes/vm", "/v1/activity/busiest-volumes"}) {
    world_.loop.run_for(seconds(1));
    // The first route waits for this group, and the second for its sample.
    world_.client.set_leaderless({engine::GroupId(1)});
    Scope scope(world_.loop);
    scope.spawn(&end_manager_term_soon, &world_);
    const Response response = call("GET", path);
    world_.loop.run(&Scope::join, &scope);
    EXPECT_EQ(outcome(response), "503 unavailable") << path;
    EXPECT_THAT(response.body, HasSubstr("moved during the request"));
    world_.client.set_leaderless({});
    world_.stop();
    world_.start();
  }
}

TEST_F(VolumeApiTest, AVolumeChangesAndGoes) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  EXPECT_EQ(post("/v1/volumes/vm/resize", {{"bytes", 2 << 20}}), "200 ");
  EXPECT_EQ(post("/v1/volumes/vm/resize", {{"bytes", 1 << 20}}), "409 condition_failed");
  EXPECT_EQ(post("/v1/volumes/vm/resize", {{"bytes", 512}, {"shrink", true}}), "200 ");
  EXPECT_EQ(post("/v1/volumes/vm/rename", {{"name", "db"}}), "200 ");
  EXPECT_EQ(outcome(call("GET", "/v1/volumes/vm")), "404 not_found");
  EXPECT_EQ(get("/v1/volumes/db")["bytes"], 512);
  EXPECT_EQ(post("/v1/snapshots", {{"volumes", {"db"}}, {"name", "s"}}), "201 ");
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/db")), "409 condition_failed");
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/db?force=1")), "400 invalid_argument");
  EXPECT_EQ(json::parse(call("DELETE", "/v1/volumes/db?snapshots=true").body), json({{"deleted", "db"}}));
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/db")), "404 not_found");
}

TEST_F(VolumeApiTest, SnapshotsAreKeptClonedAndGoneBackTo) {
  for (const char* name : {"a", "b"}) ASSERT_TRUE(world_.create(name, 1 << 20));
  ASSERT_TRUE(world_.write("a", 0, std::string(512, '1')));
  const auto made = call("POST", "/v1/snapshots", R"({"volumes": ["a", "b"], "name": "s"})");
  EXPECT_EQ(made.status, 201);
  const json both = json::parse(made.body)["snapshots"];
  ASSERT_EQ(both.size(), 2u);
  EXPECT_EQ(both[0]["volume"], "a");
  EXPECT_EQ(both[0]["name"], "s");
  EXPECT_EQ(both[0]["bytes"], 1 << 20);
  EXPECT_EQ(both[0]["created_unix_ns"], both[1]["created_unix_ns"]);
  EXPECT_EQ(get("/v1/snapshots")["snapshots"], both);
  EXPECT_EQ(get("/v1/snapshots?volume=b")["snapshots"], json::array({both[1]}));
  EXPECT_EQ(outcome(call("GET", "/v1/snapshots?volume=c")), "404 not_found");
  EXPECT_EQ(outcome(call("GET", "/v1/snapshots?name=s")), "400 invalid_argument");

  ASSERT_TRUE(world_.write("a", 0, std::string(512, '2')));
  EXPECT_EQ(post("/v1/volumes", {{"name", "c"}, {"source", "a@s"}}), "201 ");
  EXPECT_EQ(get("/v1/volumes/c")["source"], "a@s");
  EXPECT_EQ(*world_.read("c", 0, 512), std::string(512, '1'));
  EXPECT_EQ(post("/v1/volumes/a/rollback", {{"snapshot", "s"}}), "200 ");
  EXPECT_EQ(*world_.read("a", 0, 512), std::string(512, '1'));

  EXPECT_EQ(call("DELETE", "/v1/snapshots/a%40s").status, 200);
  EXPECT_EQ(outcome(call("DELETE", "/v1/snapshots/a@s")), "404 not_found");
  EXPECT_EQ(call("DELETE", "/v1/snapshots/b@s").status, 200);
  for (const char* wrong : {"/v1/snapshots/a", "/v1/snapshots/a%4"}) {
    EXPECT_EQ(outcome(call("DELETE", wrong)), "400 invalid_argument") << wrong;
  }
}

TEST_F(VolumeApiTest, SaysWhatVolumesDoAndHowMuchTheyMay) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  ASSERT_TRUE(world_.create("idle", 1 << 20));
  ASSERT_TRUE(world_.write("vm", 0, std::string(512, '1'), 1));
  const json used = get("/v1/activity/volumes")["volumes"];
  ASSERT_EQ(used.size(), 1u);
  EXPECT_EQ(used[0]["name"], "vm");
  EXPECT_EQ(used[0]["write"]["operations"], 1);
  EXPECT_EQ(used[0]["write"]["bytes"], 512);
  EXPECT_EQ(used[0]["write"]["durations"].size(), 1u);
  EXPECT_EQ(get("/v1/activity/volumes?volume=idle")["volumes"][0]["write"]["operations"], 0);
  EXPECT_EQ(outcome(call("GET", "/v1/activity/volumes?volume=c")), "404 not_found");
  EXPECT_EQ(get("/v1/volumes/vm")["activity"]["write"]["operations"], 1);
  EXPECT_THAT(call("GET", "/metrics").body, HasSubstr("volume_bytes_total{volume=\"vm\",operation=\"write\"} 512\n"));

  EXPECT_EQ(post("/v1/volumes/vm/limit", {{"iops", 5000}, {"burst_iops", 9000}}), "200 ");
  EXPECT_EQ(get("/v1/volumes/vm")["limits"],
            (json{{"iops", 5000}, {"burst_iops", 9000}, {"bytes_per_second", 0}, {"burst_bytes_per_second", 0}}));
  EXPECT_EQ(post("/v1/volumes/vm/limit", {{"iops", 1}}), "400 invalid_argument");
  EXPECT_EQ(post("/v1/volumes/c/limit", json::object()), "404 not_found");
  EXPECT_EQ(post("/v1/volumes/vm/limit", json::object()), "200 ");
  EXPECT_EQ(get("/v1/volumes/vm")["limits"]["iops"], 0);
}

TEST_F(VolumeApiTest, NothingIsSaidOfThemBeforeTheyAreKnown) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  EXPECT_EQ(json::parse(call("POST", "/v1/check/lost").body)["volumes"], json::array());
  world_.stop();
  world_.client.set_missing({world_.client.system_group()});
  EXPECT_FALSE(world_.try_to_start());
  EXPECT_EQ(outcome(call("GET", "/v1/volumes")), "503 unavailable");
  EXPECT_FALSE(json::parse(call("POST", "/v1/check/lost").body).contains("volumes"));
}

TEST_F(VolumeApiTest, TargetsNeverTellSecrets) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  EXPECT_EQ(post("/v1/targets", {{"name", "db"}}), "201 ");
  EXPECT_EQ(post("/v1/targets", {{"name", "db"}}), "409 already_exists");
  EXPECT_EQ(post("/v1/targets/db/attach", {{"volume", "vm"}, {"number", (1ull << 32) + 7}}), "400 invalid_argument");
  EXPECT_EQ(post("/v1/targets/db/attach", {{"volume", "vm"}, {"number", 7}}), "200 ");
  EXPECT_EQ(post("/v1/targets/db/admit", {{"host", "iqn.host"}, {"secret", "open sesame!"}}), "200 ");
  const auto text = call("GET", "/v1/targets").body;
  EXPECT_THAT(text, Not(HasSubstr("sesame")));
  json target = json::parse(text)["targets"][0];
  const std::string tag = target["id"].get<std::string>().substr(0, 12);
  EXPECT_EQ(target["nqn"], "nqn.2026-12.io.cairn:" + tag + ":db");
  EXPECT_EQ(target["iqn"], "iqn.2026-12.io.cairn:" + tag + ":db");
  for (const char* name : {"id", "nqn", "iqn"}) target.erase(name);
  EXPECT_EQ(target, json::parse(R"({"name": "db", "open_elsewhere": [{"volume": "vm", "target": "default"}],
      "volumes": [{"name": "vm", "number": 7, "namespace": 7, "lun": 6}],
      "hosts": [{"name": "iqn.host", "has_secret": true, "has_target_secret": false, "has_tls_key": false}]})"));
  EXPECT_EQ(world_.hosts[0]->targets().at("db")->find_host("iqn.host")->secret, "open sesame!");

  EXPECT_EQ(post("/v1/targets/db/admit", {{"host", "iqn.other"}}), "200 ");
  EXPECT_EQ(post("/v1/targets/db/expel", {{"host", "iqn.host"}}), "200 ");
  EXPECT_EQ(post("/v1/targets/db/expel", {{"host", "iqn.host"}}), "404 not_found");
  EXPECT_EQ(post("/v1/targets/db/detach", {{"volume", "vm"}}), "200 ");
  EXPECT_EQ(get("/v1/targets")["targets"][0]["volumes"], json::array());
  EXPECT_EQ(call("DELETE", "/v1/targets/db").status, 200);
  EXPECT_EQ(outcome(call("DELETE", "/v1/targets/db")), "404 not_found");
}

TEST_F(VolumeApiTest, SecretsThatCantWorkAreRefused) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  const std::string key = "DHHC-1:01:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";
  const auto admit = [&](const char* host, const std::string& secret, const std::string& target_secret) {
    const json body{{"host", host}, {"secret", secret}, {"target_secret", target_secret}};
    return call("POST", "/v1/targets/default/admit", body.dump());
  };
  EXPECT_THAT(admit("iqn.host", "open sesame!", "open sesame!").body, HasSubstr("must differ"));
  EXPECT_THAT(admit("iqn.host", "", "open sesame!").body, HasSubstr("requires a host secret"));
  EXPECT_THAT(admit("iqn.host", "open sesame", "").body, HasSubstr("at least 12 characters"));
  EXPECT_THAT(admit("iqn.host", "open sesame!", "close").body, HasSubstr("at least 12 characters"));
  EXPECT_THAT(admit("nqn.host", "open sesame!", "").body, HasSubstr("must have the form DHHC-1:01:BASE64:"));
  EXPECT_THAT(admit("nqn.host", key, "open sesame!").body, HasSubstr("must have the form DHHC-1:01:BASE64:"));
  EXPECT_EQ(get("/v1/targets")["targets"][0]["hosts"], json::array());
  EXPECT_EQ(outcome(admit("iqn.host", "open sesame!", "close sesame")), "200 ");
  EXPECT_EQ(outcome(admit("nqn.host", key, "")), "200 ");
}

TEST_F(VolumeApiTest, TlsKeysAreCheckedAndKept) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  const std::string key = "NVMeTLSkey-1:01:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";
  const auto admit = [&](const char* host, const std::string& tls_key) {
    return call("POST", "/v1/targets/default/admit", json{{"host", host}, {"tls_key", tls_key}}.dump());
  };
  EXPECT_THAT(admit("nqn.host", "secret").body, HasSubstr("must have the form NVMeTLSkey-1:01:BASE64:"));
  std::string typo = key;
  typo[20] = 'x';
  EXPECT_THAT(admit("nqn.host", typo).body, HasSubstr("a character is missing or mistyped"));
  EXPECT_EQ(outcome(admit("iqn.host", key)), "400 invalid_argument");
  const Response admitted = admit("nqn.host", key);
  EXPECT_EQ(outcome(admitted), "200 ");
  EXPECT_EQ(json::parse(admitted.body)["hosts"][0]["has_tls_key"], true);
  EXPECT_THAT(admitted.body, Not(HasSubstr("NVMeTLSkey")));
  // A restart reads it from the store.
  world_.stop();
  ASSERT_TRUE(world_.try_to_start());
  EXPECT_EQ(world_.hosts[0]->targets().at("default")->find_host("nqn.host")->tls_key, key);
}

TEST_F(VolumeApiTest, WhatAChangeDoesNotNameStays) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  const auto limit = [&](const json& body) {
    EXPECT_EQ(post("/v1/volumes/vm/limit", body), "200 ");
    const json limits = get("/v1/volumes/vm")["limits"];
    return json{limits["iops"], limits["burst_iops"], limits["bytes_per_second"]};
  };
  EXPECT_EQ(limit({{"bytes_per_second", "200MB/s"}}), (json{0, 0, 200'000'000}));
  EXPECT_EQ(limit({{"iops", 100}, {"burst_iops", 200}}), (json{100, 200, 200'000'000}));
  EXPECT_EQ(limit({{"iops", 150}}), (json{150, 200, 200'000'000}));
  EXPECT_EQ(limit({{"iops", 300}}), (json{300, 0, 200'000'000}));
  EXPECT_EQ(limit({{"burst_iops", 400}}), (json{300, 400, 200'000'000}));
  EXPECT_EQ(limit({{"iops", 0}}), (json{0, 0, 200'000'000}));

  const auto admit = [&](const json& body) {
    EXPECT_EQ(post("/v1/targets/default/admit", body), "200 ");
    const auto& hosts = world_.hosts[0]->targets().at("default")->hosts;
    return hosts.size() == 1 ? hosts[0].secret + "/" + hosts[0].target_secret : "several";
  };
  EXPECT_EQ(admit({{"host", "iqn.Host"}, {"secret", "open sesame!"}}), "open sesame!/");
  EXPECT_EQ(admit({{"host", "InitiatorName=iqn.host\n"}, {"target_secret", "close sesame"}}),
            "open sesame!/close sesame");
  EXPECT_EQ(admit({{"host", "iqn.host"}, {"secret", ""}}), "/");
}

TEST_F(VolumeApiTest, NoPartOfAChangeIsIgnored) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/vm?dry-run=true")), "400 invalid_argument");
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/vm", R"({"dry_run": true})")), "400 invalid_argument");
  EXPECT_EQ(outcome(call("DELETE", "/v1/targets/default?dry-run=true")), "400 invalid_argument");
  EXPECT_EQ(outcome(call("POST", "/v1/volumes?target=db", R"({"name": "x", "bytes": 512})")), "400 invalid_argument");
  EXPECT_EQ(get("/v1/volumes")["volumes"].size(), 1U);
  EXPECT_EQ(get("/v1/targets/default")["volumes"].size(), 1U);
}

TEST_F(VolumeApiTest, BadBodiesAreRefused) {
  ASSERT_TRUE(world_.create("vm", 1 << 20));
  struct Case {
    const char* path;
    const char* body;
  };
  for (const auto& [path, body] :
       std::initializer_list<Case>{{"/v1/volumes", "{}"},
                                   {"/v1/volumes", R"({"name": "x", "bytes": -512})"},
                                   {"/v1/volumes", R"({"name": "x", "bytes": 512.5})"},
                                   {"/v1/volumes", R"({"name": "x", "bytes": 18446744073709551616})"},
                                   {"/v1/volumes", R"({"name": "x", "bytes": 512, "block_bytes": 4294967808})"},
                                   {"/v1/volumes", R"({"name": "x", "bytes": 512, "target": 7})"},
                                   {"/v1/volumes", R"({"name": "x", "source": "vm"})"},
                                   {"/v1/volumes", R"({"name": "x", "source": "vm@s", "block_bytes": 512})"},
                                   {"/v1/volumes/vm/resize", R"({"bytes": 512, "shrink": 1})"},
                                   {"/v1/snapshots", R"({"name": "s"})"},
                                   {"/v1/snapshots", R"({"name": "s", "volumes": "vm"})"},
                                   {"/v1/snapshots", R"({"name": "s", "volumes": [["vm"]]})"},
                                   {"/v1/snapshots", R"({"name": "s", "volumes": {"a": "vm"}})"},
                                   {"/v1/snapshots", R"({"name": "s", "volumes": ["vm", "vm"]})"},
                                   {"/v1/targets/default/admit", R"({"host": "me"})"}}) {
    EXPECT_EQ(outcome(call("POST", path, body)), "400 invalid_argument") << path << body;
  }
  EXPECT_EQ(get("/v1/volumes")["volumes"].size(), 1u);
  EXPECT_TRUE(get("/v1/snapshots")["snapshots"].empty());
  EXPECT_TRUE(get("/v1/targets")["targets"][0]["hosts"].empty());
}

}  // namespace
}  // namespace cairn::admin
