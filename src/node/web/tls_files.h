// TlsFiles: the certificate in the files of tls.certificate and tls.key, followed as they change.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/alarms.h"
#include "base/status.h"
#include "base/time.h"
#include "gateway/http/tls/certificate.h"
#include "node/config/settings.h"

namespace cairn::node {

class TlsFiles {
 public:
  // Null if the settings name no certificate.
  static Result<std::unique_ptr<TlsFiles>> open(const NodeSettings& settings);

  // Any thread.
  std::shared_ptr<const http::Certificate> current() const;
  // Blocks; one at a time. Files that don't hold a matching pair leave the current certificate in use.
  void reload();
  // Any thread. None: the certificate is valid for long enough.
  std::optional<Alarm> expiry_alarm(const WallClock& wall_clock) const;

 private:
  explicit TlsFiles(const NodeSettings& settings)
      : certificate_path_(settings.tls_certificate), key_path_(settings.tls_key) {}
  // Whether the files have changed.
  Result<bool> load();

  std::string certificate_path_;
  std::string key_path_;
  std::string loaded_;  // the content of both files
  std::string last_error_;
  unsigned failures_ = 0;
  mutable std::mutex mutex_;
  std::shared_ptr<const http::Certificate> current_;  // guarded by mutex_
};

}  // namespace cairn::node
