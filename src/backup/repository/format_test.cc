// A repository that a separate encoder wrote to the rules of docs/internals/backup-format.md. Every release must read
// these bytes, so never change them.
#include "backup/repository/history.h"
#include "backup/repository/pack_table.h"
#include "backup/testing/repository_rig.h"
#include "base/hex.h"

namespace cairn::backup::repo {
namespace {

constexpr char kGoldenDescriptor[] =
    "cairn-backup 1\nbe6714bcc24cbc7872436308add95bed72c60bee5d6de97779e5ff50905e8aba\n";
constexpr std::pair<const char*, std::string_view> kGoldenObjects[] = {
    {"packs/00000000000101010101010101010101",
     "1cc589f82ebfb6ad685b2d8153b4ff7b3bb18bcee2d7aebcd1ffc8f105000520ed7553e688211a4480a6b5dddff740549c3e392e50f3"
     "900f"},
    {"packs/00000000000102020202020202020202",
     "2817a76d2c344aff4e8dc7567dc2e3388b37049f2e3a9c6625c29f37cf468548e52007fe9b78e9571b77ea8c18421ad5543002e75ec4"
     "95766c26969fe9a618c38d3a01b713ca5dbd2914e837eefbf8b0fd09cf97ef64eb817cbd1eee08487fc4a605e766d8a5f2874dc36f15"
     "186baa26c725140560f4c6b34ca9277ad17a08ac0df8439c5b873680f92b03ef6493be52e773bcbde4f5a612bbfd949d8d46ec94f112"
     "7b02653fa9"},
    {"packs/00000000000103030303030303030303",
     "3619dd078d442e080861e0805d5793e82f99091083d821b22e7a820d5258e161a73dd3563bbac48fccfb88ebe4546438a5df1f4b5bd7"
     "2bec3a6b39f26828b4779b"},
    {"backups/00000000000000000001",
     "2401f9c396e450bf2bfc019223aeab8f4e95312a03e6a535ed94947e7f69407abfa7d54b65d7c63f1db12c0f63f38fefe2ba1bda5dd9"
     "a54406ebcec5592b29dcb85285000da99d5e93b0db4c29fcee5d88f98e843742ec5d2f42916725938e380896e707358860dab59e5c57"
     "045d68757e75b8c3a07d4d5cc1337e5fd97963edcb153307df0329135fa7a00997c448d111e42884cd59399e7b8cbe60c6d042dbc84f"
     "b0de262360dbd51e5e4b640da6e4ba0aac44e02ab3d3bd91e12947c4d21e1351f8b1282e1e3f0025cafade57eba0cbbfb3339fc5c0e9"
     "4ec6a8d9b68fa6224e82ded71f5bea9a3443480a4e533442b00417d791717fc985c49127557d4b1d9618d8dfd1856a4b5df6f7fe4851"
     "f7ff4d3dbc70591ce290bf2b7656e2d7b84b7ec5b3f6a3fb7fc5b5df624ca949e42750a4bee4d25852ffb81d29a21c8fa00f9cc09c5b"
     "6fed4ea74f9db0bfac879ae716fca895c9a66710aa8a72be92ccdd592bf40ef0379da9fad16281019bcc53b1a290baf5967de92d0d6a"
     "1cbfc6ced7c8066267926cdd4ca735a4279d09bfd60e5c327c261c3875da7dc8dbf3f1dc87a0ee0e4ed2a03797b48bce9734f394bbfe"
     "6d48c385d7bfa4"},
    {"backups/00000000000000000002.removed",
     "167c7be171b72f18ab3cdac5eaee17b014272a5e8b1684fd97fc8bebe91eb0c141bd592200b4683154a660b7ea269e60056be2495ada"
     "112ace"},
};

using BackupFormat = RepositoryRig;

TEST_F(BackupFormat, VersionOneStaysReadable) {
  EXPECT_EQ(bucket_.find("cairn-backup/repository")->body, kGoldenDescriptor);
  for (const auto& [name, hex] : kGoldenObjects) {
    std::string body(hex.size() / 2, '\0');
    ASSERT_TRUE(from_hex(hex, std::as_writable_bytes(std::span(body))));
    ASSERT_TRUE(bucket_.put(std::string("cairn-backup/chains/0123456789abcdef/") + name, body, {}, 0));
  }
  const BackupId id{"0123456789abcdef", 1};
  const Content expected{{"a", {"raw", "hello"}}, {"b", {"zstd", std::string(1000, 'z')}}, {"c", {"none", ""}}};
  EXPECT_EQ(must([&] { return try_restore("0123456789abcdef-1"); }), expected);

  const MasterKey key = *MasterKey::parse(std::string(64, 'a'));
  Bucket bucket({loop_, *this, rng_, executor_}, *factory_.open(remote::FakeServer::settings("offsite")), key, {});
  must([&] { return bucket.connect(); });
  EXPECT_EQ(must([&] { return read_tombstone(bucket, {id.chain, 2}); }), 9);
  const Manifest manifest = must([&] { return read_manifest(bucket, id); });
  PackReader reader(bucket, id.chain);
  must([&] { return check_packs(reader, manifest.trees.table, 0); });

  const BackupInfo info = manifest.to_info(id);
  EXPECT_EQ(info.cluster.to_string(), std::string(32, '1'));
  EXPECT_EQ(info.source.kind, SourceKind::file_system);
  EXPECT_EQ(
      fmt::format("{} {} {} {} {} {} {} {}", info.source.name, info.source.labels.at("team"), info.snapshot.name,
                  info.snapshot.identity, info.snapshot.labels.at("by"), info.schedule, info.group, info.attributes),
      "home red noon identity hand daily group attributes");
  EXPECT_EQ(
      fmt::format("{} {} {} {} {} {} {} {}", info.data_bytes, info.snapshot.created_unix_ns, info.group_size,
                  info.size_bytes, info.files, info.uploaded_bytes, info.completed_unix_ns, info.locked_until_unix_ns),
      "1005 2 3 4 5 6 7 8");
  EXPECT_EQ(key.seal(id.manifest_name(), Manifest::of(info, manifest.trees).encode()),
            bucket_.find(id.manifest_name())->body);
}

}  // namespace
}  // namespace cairn::backup::repo
