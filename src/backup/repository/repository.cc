#include "backup/repository/repository.h"

#include <fmt/format.h>

#include <set>
#include <utility>

#include "backup/repository/errors.h"
#include "backup/repository/fenced_chain.h"
#include "backup/repository/history.h"
#include "backup/repository/pack_table.h"
#include "backup/repository/pruner.h"
#include "backup/repository/verifier.h"
#include "backup/tree/node.h"
#include "backup/tree/stored_tree.h"
#include "base/decimal.h"
#include "base/log.h"

namespace cairn::backup::repo {
namespace {

constexpr std::string_view kDescriptorMagic = "cairn-backup ";
constexpr uint64_t kRepositoryVersion = 1;
constexpr size_t kManifestsToTry = 8;

// The checks of two keys agree in a sixteenth of their digits, and damage leaves most of them.
bool describes_another_key(std::string_view body, std::string_view expected) {
  if (body.size() != expected.size()) return false;
  size_t differences = 0;
  for (size_t i = 0; i < body.size(); ++i) {
    if (body[i] == expected[i]) continue;
    if (!std::string_view("0123456789abcdef").contains(body[i])) return false;
    ++differences;
  }
  return differences > body.size() / 2;
}

Error descriptor_mismatch(std::string_view body, std::string_view expected) {
  const bool another_key = describes_another_key(body, expected);
  uint64_t version = 0;
  if (body.starts_with(kDescriptorMagic)) {
    body.remove_prefix(kDescriptorMagic.size());
    version = parse_decimal(body.substr(0, body.find('\n'))).value_or(0);
  }
  if (version == kRepositoryVersion && another_key) return wrong_key();
  if (version <= kRepositoryVersion) {
    return {Errc::corrupt,
            fmt::format("{} is corrupt, and the key opens no backup; check the URL and the key file", kDescriptorName)};
  }
  return {Errc::unsupported,
          fmt::format("the backups in this bucket have format {}; upgrade Cairn to read them", version)};
}

class BucketRepository final : public Repository {
 public:
  BucketRepository(const Environment& environment, std::shared_ptr<remote::S3Client> client, const MasterKey& key,
                   const Options& options)
      : bucket_(environment, std::move(client), key, options), progress_(options.progress) {}

  // After connect() has failed.
  bool has_another_key() const { return has_another_key_; }

  Task<Result<void>> connect(bool create) {
    CO_TRY(co_await bucket_.connect());
    Result<void> described = co_await check_descriptor();
    const Errc code = described.code();
    if (described || code == Errc::unsupported || code == Errc::cancelled || code == Errc::unauthenticated)
      co_return std::move(described);
    // The loss of one small object must neither lock the owner out, nor let a second key in.
    const bool another_key = has_another_key_;
    Result<void> proven = co_await check_key_on_manifests(another_key ? kManifestsToTry : SIZE_MAX);
    descriptor_suspect_ = proven && !another_key;
    if (another_key && prevents_restore(proven.code())) co_return std::move(described);
    has_another_key_ = another_key ? proven.code() == Errc::not_found : has_another_key_;
    if (!proven && proven.code() != Errc::not_found) co_return std::move(proven);
    if (create && code == Errc::not_found) co_return co_await create_descriptor();
    co_return proven ? proven : described;
  }

  Task<Result<std::vector<std::string>>> list_chains() override {
    std::set<std::string> chains;
    remote::ListOptions options{.prefix = kChainsPrefix, .delimiter = "/"};
    do {
      CO_TRY(remote::ListPage page, co_await bucket_.list_page(options));
      // MinIO lists an object in place of the folder of the same name.
      for (const remote::ListEntry& entry : page.entries) page.common_prefixes.push_back(entry.key);
      for (std::string_view prefix : page.common_prefixes) {
        if (!prefix.starts_with(options.prefix)) continue;
        prefix.remove_prefix(options.prefix.size());
        if (const auto chain = prefix.substr(0, prefix.find('/')); check_chain_id(chain)) chains.emplace(chain);
      }
      options.cursor = std::move(page.cursor);
    } while (!options.cursor.empty());
    if (chains.empty()) CO_TRY(co_await bucket_.check_not_hidden(kChainsPrefix));
    co_return std::vector(chains.begin(), chains.end());
  }

  Task<Result<BackupListing>> list(std::string chain, size_t newest) override {
    return list_backups(bucket_, std::move(chain), newest, OnRefusal::fail);
  }

  Task<Result<BackupListing>> list_readable(std::string chain, size_t newest) override {
    return list_backups(bucket_, std::move(chain), newest, OnRefusal::skip);
  }

  Task<Result<OpenBackup>> open_backup(std::string id) override {
    CO_TRY(const BackupId backup, BackupId::parse(id));
    CO_TRY(const Manifest manifest, co_await read_backup(bucket_, backup));
    BackupInfo info = co_await describe_backup(bucket_, backup, manifest);
    co_return OpenBackup{std::move(info),
                         std::make_unique<StoredTree>(bucket_, backup.chain, backup.sequence, manifest.trees.content),
                         manifest.trees.content};
  }

  Result<OpenBackup> reopen_backup(std::string id, std::string root) override {
    TRY(const BackupId backup, BackupId::parse(id));
    if (!is_valid_root(root)) return Error(Errc::corrupt, "the saved root of backup " + id + " is invalid");
    // Without its sequence, because the pruned packs of a removed backup are no damage.
    return OpenBackup{{.id = id}, std::make_unique<StoredTree>(bucket_, backup.chain, 0, root), root};
  }

  Task<Result<Verification>> verify(std::string id) override {
    CO_TRY(const BackupId backup, BackupId::parse(id));
    Progress unused;
    co_return co_await verify_backup(bucket_, backup, progress_ != nullptr ? *progress_ : unused);
  }

  Task<Result<Verification>> verify_share(std::string id, std::string first_key, uint64_t shares) override {
    CO_TRY(const BackupId backup, BackupId::parse(id));
    co_return co_await verify_backup_share(bucket_, backup, std::move(first_key), shares);
  }

  Task<Result<std::unique_ptr<Chain>>> open_chain(StateCell* state, ChainOwner owner) override {
    if (std::exchange(descriptor_suspect_, false)) co_await repair_descriptor();
    co_return co_await open_fenced_chain(bucket_, *state, owner);
  }

  Task<Result<void>> delete_chain(std::string chain) override { return delete_whole_chain(bucket_, std::move(chain)); }

  Task<Result<void>> check_packs_of(std::string backup) override {
    CO_TRY(const BackupId id, BackupId::parse(backup));
    CO_TRY(const Manifest manifest, co_await read_backup(bucket_, id));
    PackReader reader(bucket_, id.chain);
    co_return co_await check_packs(reader, manifest.trees.table, 0);
  }

  Task<Result<void>> check_write() override {
    const std::string body = descriptor();
    CO_TRY(co_await bucket_.put(kDescriptorName, remote::Body(body), {}, bucket_.cancel()));
    co_return Result<void>();
  }

 private:
  std::string descriptor() const {
    return fmt::format("{}{}\n{}\n", kDescriptorMagic, kRepositoryVersion, bucket_.key().check());
  }

  Task<Result<void>> check_descriptor() {
    Error error(Errc::not_found, "the bucket has no backup repository; check the bucket and the prefix in the URL");
    VersionReader versions(bucket_, kDescriptorName);
    for (;;) {
      CO_TRY(const auto body, co_await versions.next());
      if (!body) {
        has_another_key_ = error.code() == wrong_key().code();
        co_return std::move(error);
      }
      if (*body == descriptor()) co_return Result<void>();
      error = descriptor_mismatch(*body, descriptor());
      // No format has these numbers, which are one flipped bit away from 1.
      for (const int version : {3, 5, 9}) {
        if (body->starts_with(fmt::format("{}{}\n{}", kDescriptorMagic, version, bucket_.key().check())))
          error = descriptor_mismatch("", descriptor());
      }
    }
  }

  // One authentic manifest among the first `limit` is enough. Errors: not_found, if there is no manifest.
  Task<Result<void>> check_key_on_manifests(size_t limit) {
    CO_TRY(const auto chains, co_await list_chains());
    Result<void> unread;  // a manifest that might have proven the key
    bool has_foreign = false;
    size_t outages = 0;
    for (const std::string& chain : chains) {
      CO_TRY(const History history, co_await list_history(bucket_, chain));
      for (auto backup = history.rbegin(); backup != history.rend(); ++backup) {
        if (backup->second.manifest.original() == nullptr) continue;
        const BackupId id{chain, backup->first};
        const auto manifest = co_await read_manifest(bucket_, id);
        if (manifest) co_return Result<void>();
        if (manifest.code() == Errc::not_found) continue;
        has_foreign = true;
        if (manifest.code() != Errc::corrupt && outages == 0) unread = manifest.error();
        if (!prevents_restore(manifest.code())) ++outages;
        if (--limit == 0 || outages == kManifestsToTry) co_return unread ? reject_key() : unread;
      }
    }
    if (!has_foreign) co_return Error(Errc::not_found);
    co_return unread ? reject_key() : unread;
  }

  Result<void> reject_key() {
    has_another_key_ = true;
    return wrong_key();
  }

  // Backups and restores work without the descriptor, so a failure stops neither.
  Task<void> repair_descriptor() {
    const Result<void> described = co_await check_descriptor();
    if (!is_lost_object(described.code())) co_return;
    const std::string body = descriptor();
    const auto written = co_await bucket_.put(kDescriptorName, remote::Body(body), {}, bucket_.cancel());
    const std::string outcome = written ? "it is repaired" : "its repair failed: " + written.error().message();
    LOG(warn, "a remote has lost or corrupted the object {}; {}", kDescriptorName, outcome);
  }

  // Of two creators with different keys, the condition or the second read stops one.
  Task<Result<void>> create_descriptor() {
    Result<void> created = co_await bucket_.put_if_absent(kDescriptorName, descriptor(), {});
    if (!created && created.code() != Errc::condition_failed) co_return std::move(created);
    co_return co_await check_descriptor();
  }

  Bucket bucket_;
  Progress* progress_;
  bool has_another_key_ = false;
  bool descriptor_suspect_ = false;  // a manifest had to prove the key
};

}  // namespace

}  // namespace cairn::backup::repo

namespace cairn::backup {

Task<Result<std::unique_ptr<Repository>>> Repository::open(Environment environment,
                                                           std::shared_ptr<remote::S3Client> client, Options options) {
  CO_TRY(const repo::MasterKey key, repo::MasterKey::parse(options.key));
  auto repository = std::make_unique<repo::BucketRepository>(environment, std::move(client), key, options);
  Result<void> connected = co_await repository->connect(options.create);
  if (!connected && repository->has_another_key() && options.on_wrong_key) options.on_wrong_key();
  CO_TRY(std::move(connected));
  co_return std::unique_ptr<Repository>(std::move(repository));
}

}  // namespace cairn::backup
