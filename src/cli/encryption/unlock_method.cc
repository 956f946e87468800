#include "cli/encryption/unlock_method.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <system_error>

#include "cli/encryption/luks_tools.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

constexpr off_t kMinLuksKeyFileBytes = 32;
// PCR 7 is the state of Secure Boot, which an update of the kernel doesn't change.
constexpr const char* kTpmPolicy = R"({"pcr_bank":"sha256","pcr_ids":"7"})";

bool is_luks_word(std::string_view text, std::string_view others) {
  return std::ranges::all_of(
      text, [others](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || others.contains(c); });
}

json tang_policy(const UnlockMethod& method, size_t index) {
  const std::string& url = method.tang_urls[index];
  return {{"url", url.substr(0, url.find_last_not_of('/') + 1)}, {"thp", method.thumbprints[index]}};
}

Result<void> check_luks_key_file(const std::string& path) {
  if (!path.starts_with('/') || !is_luks_word(path, "/-_."))
    return Error(Errc::invalid_argument, "--key-file needs an absolute path of letters, digits and characters of /-_.");
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0) return errno == ENOENT ? Result<void>() : error_from_errno(errno, path);
  if (!S_ISREG(status.st_mode) || status.st_size < kMinLuksKeyFileBytes) {
    return Error(Errc::invalid_argument,
                 path + " must be a file of at least 32 random bytes; a file that doesn't exist is created");
  }
  if ((status.st_mode & (S_IRWXG | S_IRWXO)) == 0) return {};
  return Error(Errc::invalid_argument, fmt::format("other users have access to {0}: chmod 400 {0}", path));
}

// What doesn't exist yet is judged by the nearest folder that does.
bool is_temporary_place(const std::filesystem::path& path) {
  std::error_code error;
  const std::string real = std::filesystem::canonical(path, error).string() + "/";
  if (error) return path.has_relative_path() && is_temporary_place(path.parent_path());
  if (real.starts_with("/tmp/") || real.starts_with("/var/tmp/")) return true;
  struct statfs status{};
  return ::statfs(path.c_str(), &status) == 0 && (status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC);
}

Result<void> check_luks_key_persists(const std::filesystem::path& path) {
  // A symbolic link must last as well as its target.
  if (!is_temporary_place(path) && !is_temporary_place(path.parent_path())) return {};
  return Error(Errc::invalid_argument, path.string() +
                                           " is in memory or in a temporary folder, and may be gone at the next boot; "
                                           "use a folder such as /etc/cryptsetup-keys.d");
}

// Never with -y, with which clevis ignores the thumbprint.
Result<void> test_clevis_pin(const std::string& what, const char* pin, const std::string& policy) {
  const std::string text = random_passphrase();
  TRY(const std::string sealed, run_luks_step("encrypt with " + what, {"clevis", "encrypt", pin, policy}, text));
  TRY(const std::string opened, run_luks_step("decrypt with " + what, {"clevis", "decrypt"}, sealed));
  if (opened == text) return {};
  return Error(Errc::io_error, fmt::format("step 'decrypt with {}' failed: the result is wrong", what));
}

}  // namespace

Result<void> UnlockMethod::check() const {
  if ((tang_urls.empty() ? 0 : 1) + (tpm2 ? 1 : 0) + (key_file.empty() ? 0 : 1) != 1)
    return Error(Errc::invalid_argument, "choose exactly one of --tang, --tpm2 and --key-file");
  // SHA-256 or SHA-1 in base64url. For clevis, the word "any" would trust every server.
  const auto is_thumbprint = [](const std::string& text) {
    return (text.size() == 43 || text.size() == 27) && is_luks_word(text, "-_");
  };
  if (thumbprints.size() != tang_urls.size() || !std::ranges::all_of(thumbprints, is_thumbprint))
    return Error(Errc::invalid_argument,
                 "each --tang needs the --thumbprint that tang-show-keys prints on that server");
  for (const std::string& url : tang_urls) {
    if ((!url.starts_with("http://") && !url.starts_with("https://")) || !is_luks_word(url, ":/-_.[]"))
      return Error(Errc::invalid_argument, "--tang needs a URL such as http://HOST[:PORT]");
  }
  if (key_file.empty()) return {};
  TRY(check_luks_key_file(key_file));
  return check_luks_key_persists(key_file);
}

Result<void> UnlockMethod::test() const {
  for (size_t i = 0; i < tang_urls.size(); ++i)
    TRY(test_clevis_pin(tang_urls[i], "tang", tang_policy(*this, i).dump()));
  return tpm2 ? test_clevis_pin("the TPM", "tpm2", kTpmPolicy) : Result<void>();
}

Result<void> UnlockMethod::enroll(const std::string& device, const std::string& recovery_key) const {
  if (!key_file.empty()) {
    if (::access(key_file.c_str(), F_OK) != 0) TRY(write_system_file(key_file, random_passphrase(), O_EXCL, 0400));
    TRY(run_luks_step("bind",
                      {"cryptsetup", "luksAddKey", "--batch-mode", "--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000",
                       "--key-file=-", device, key_file},
                      recovery_key));
    TRY(run_luks_step("unlock", {"cryptsetup", "open", "--test-passphrase", "--key-file", key_file, device}));
    return {};
  }
  json any_server = {{"t", 1}};
  for (size_t i = 0; i < tang_urls.size(); ++i) any_server["pins"]["tang"].push_back(tang_policy(*this, i));
  const char* const pin = tpm2 ? "tpm2" : "sss";
  const std::string policy = tpm2 ? kTpmPolicy : any_server.dump();
  TRY(run_luks_step("bind", {"clevis", "luks", "bind", "-k", "-", "-s", "1", "-d", device, pin, policy}, recovery_key));
  TRY(run_luks_step("unlock", {"clevis", "luks", "unlock", "-t", "1", "-d", device}));
  return {};
}

}  // namespace cairn::cli
