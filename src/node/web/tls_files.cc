#include "node/web/tls_files.h"

#include <fmt/format.h>

#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

constexpr int64_t kSecondsPerDay = 86'400;
constexpr int64_t kExpiryWarningDays = 14;

}  // namespace

Result<std::unique_ptr<TlsFiles>> TlsFiles::open(const NodeSettings& settings) {
  if (settings.tls_certificate.empty() != settings.tls_key.empty())
    return Error(Errc::invalid_argument, "TLS needs both tls.certificate and tls.key; set the other one, too");
  if (settings.tls_certificate.empty()) return std::unique_ptr<TlsFiles>();
  std::unique_ptr<TlsFiles> files(new TlsFiles(settings));
  TRY(files->load());
  return files;
}

std::shared_ptr<const http::Certificate> TlsFiles::current() const {
  const std::scoped_lock lock(mutex_);
  return current_;
}

Result<bool> TlsFiles::load() {
  auto chain = read_small_file(certificate_path_);
  if (!chain) return std::move(chain).error().with_context("tls.certificate");
  auto key = read_small_file(key_path_);
  if (!key) return std::move(key).error().with_context("tls.key");
  std::string both = *chain + *key;
  if (current() && both == loaded_) return false;
  auto certificate = http::Certificate::parse(*chain, *key);
  if (!certificate) {
    return std::move(certificate)
        .error()
        .with_context(fmt::format("tls.certificate {} and tls.key {}", certificate_path_, key_path_));
  }
  loaded_ = std::move(both);
  const std::scoped_lock lock(mutex_);
  current_ = *std::move(certificate);
  return true;
}

void TlsFiles::reload() {
  const Result<bool> changed = load();
  std::string error = changed ? "" : std::string(changed.error().message());
  if (error != last_error_) failures_ = 0;
  last_error_ = std::move(error);
  // The two files are replaced one after the other, so a single failure is normal.
  if (!changed && ++failures_ == 2) LOG(error, "{}; the previous certificate stays in use", last_error_);
  if (changed && *changed) LOG(info, "loaded a new TLS certificate from {}", certificate_path_);
}

std::optional<Alarm> TlsFiles::expiry_alarm(const WallClock& wall_clock) const {
  const int64_t left = current()->expires_unix_s() - wall_clock.unix_ns() / 1'000'000'000;
  if (left > kExpiryWarningDays * kSecondsPerDay) return std::nullopt;
  return Alarm{.code = left < 0 ? health_code::kCertificateExpired : health_code::kCertificateExpiring,
               .what = fmt::format("its TLS certificate {} {}", certificate_path_,
                                   left < 0 ? "has expired" : fmt::format("expires in {} hours", left / 3600)),
               .danger = "clients of S3, Swift and the admin API refuse an expired certificate",
               .cure = "replace the files of tls.certificate and tls.key on that node; no restart is needed",
               .unhealthy = left < 0};
}

}  // namespace cairn::node
