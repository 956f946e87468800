#include "remote/http/failure.h"

#include <fmt/format.h>

#include "base/printable.h"
#include "base/typed_text.h"
#include "remote/http/responses.h"
#include "remote/http/text.h"

namespace cairn::remote {
namespace {

struct Cause {
  Errc errc;
  std::string_view what;
  std::string_view cure{};
  bool is_transient = false;
};

constexpr Cause kAbsent{Errc::not_found, "not found"};
constexpr Cause kNoBucket{Errc::unavailable, "the bucket does not exist", "create it, or correct the remote's URL"};
constexpr Cause kBadAccessKey{Errc::unauthenticated, "the access key is not valid", "correct the remote's credentials"};
constexpr Cause kBadSecret{Errc::unauthenticated, "the secret key is wrong, or a proxy has changed the request",
                           "check the remote's credentials"};
constexpr Cause kClockSkew{Errc::unauthenticated, "the clocks of this machine and the server differ too much",
                           "synchronize both with NTP"};
constexpr Cause kWrongRegion{Errc::unavailable, "the bucket has another region or endpoint",
                             "correct the remote's region and URL"};
constexpr Cause kFull{Errc::no_space, "the remote is full or over its quota", "free space there, or raise the quota"};
constexpr Cause kCapped{Errc::unavailable, "the account has reached its cap on downloads or requests",
                        "raise the cap there"};
constexpr Cause kLocked{Errc::permission_denied, "object lock protects the version", "wait until its retention ends"};
constexpr Cause kArchived{Errc::permission_denied, "the object is in an archive storage class",
                          "restore it on the server first"};
constexpr Cause kDenied{Errc::permission_denied, "access is denied",
                        "check the access key's permissions and the bucket's policy"};
constexpr Cause kKmsRefusal{Errc::permission_denied, "the server can't use its encryption key",
                            "check the key in its KMS"};
constexpr Cause kConditionFailed{Errc::condition_failed, "the request's condition does not hold"};
constexpr Cause kUnsupported{Errc::unsupported, "the server does not support this request"};
constexpr Cause kDamaged{Errc::unavailable, "the upload arrived damaged or too slowly",
                         "check the network and the remote's rate limit", true};
constexpr Cause kServerFailure{Errc::unavailable, "the server is busy or failing", "check its health", true};
constexpr Cause kProxyRefusal{Errc::unavailable, "the proxy needs credentials", "put them in the proxy's URL"};
constexpr Cause kBodyTooLarge{Errc::unavailable, "the upload is too large",
                              "raise the size limit of the server or its proxy"};
constexpr Cause kNotS3{Errc::protocol_error, "the response is not from an S3 server",
                       "check the scheme, host and port of the remote's URL"};
constexpr Cause kRefused{Errc::invalid_argument, "the server refuses the request"};

// Empty fields match anything, and the first match counts.
struct FailureRule {
  int status;
  std::string_view code;
  std::string_view message_part;  // in lower case
  const Cause* cause;
};

// A bare 404 has no rule: a misconfigured proxy must not make objects look deleted.
constexpr FailureRule kFailureRules[] = {
    {0, "NoSuchKey", "", &kAbsent},
    {0, "NoSuchVersion", "", &kAbsent},
    {0, "NoSuchUpload", "", &kAbsent},
    {0, "NoSuchBucket", "", &kNoBucket},
    {0, "InvalidAccessKeyId", "", &kBadAccessKey},
    {0, "SignatureDoesNotMatch", "", &kBadSecret},
    {0, "RequestTimeTooSkewed", "", &kClockSkew},
    {0, "AuthorizationHeaderMalformed", "", &kWrongRegion},
    {0, "IllegalLocationConstraintException", "", &kWrongRegion},
    {0, "InvalidRegion", "", &kWrongRegion},
    {0, "QuotaExceeded", "", &kFull},
    {0, "XMinioAdminBucketQuotaExceeded", "", &kFull},
    {403, "", "quota is reached", &kFull},      // Garage
    {403, "", "storage cap exceeded", &kFull},  // B2
    {403, "", "cap exceeded", &kCapped},        // B2
    {400, "", "worm protected", &kLocked},      // MinIO
    {403, "", "object lock", &kLocked},
    {403, "InvalidObjectState", "", &kArchived},
    {0, "BadDigest", "", &kDamaged},
    {0, "XAmzContentSHA256Mismatch", "", &kDamaged},
    {0, "XAmzContentChecksumMismatch", "", &kDamaged},
    {0, "IncompleteBody", "", &kDamaged},
    {0, "RequestTimeout", "", &kDamaged},
    {0, "InternalError", "", &kServerFailure},
    {0, "ServiceUnavailable", "", &kServerFailure},
    {0, "ThrottlingException", "", &kServerFailure},
    {0, "KMS.ThrottlingException", "", &kServerFailure},
    {0, "SlowDown", "", &kServerFailure},
    {0, "OperationAborted", "", &kServerFailure},
    {0, "ConditionalRequestConflict", "", &kServerFailure},
    {0, "NotImplemented", "", &kUnsupported},
    {0, "PreconditionFailed", "", &kConditionFailed},
    {304, "", "", &kConditionFailed},
    {401, "", "", &kBadAccessKey},
    {403, "", "", &kDenied},
    {405, "MethodNotAllowed", "", &kUnsupported},
    {407, "", "", &kProxyRefusal},
    {408, "", "", &kDamaged},
    {412, "", "", &kConditionFailed},
    {413, "", "", &kBodyTooLarge},
    {416, "", "", &kRefused},
    {429, "", "", &kServerFailure},
    {501, "", "", &kUnsupported},
    {507, "", "", &kFull},
};

const Cause& cause_of(const HttpResponse& response, const ErrorDocument& document) {
  if (response.status == 405 && response.header("x-amz-delete-marker") == "true") return kAbsent;
  const std::string message = lower_case(document.message);
  for (const FailureRule& rule : kFailureRules) {
    if ((rule.status == 0 || rule.status == response.status) && (rule.code.empty() || rule.code == document.code) &&
        message.contains(rule.message_part)) {
      return *rule.cause;
    }
  }
  if (response.status >= 500) return kServerFailure;
  if (lower_case(document.code).starts_with("kms")) return kKmsRefusal;
  if (response.status / 100 == 3) return kWrongRegion;
  return document.code.empty() ? kNotS3 : kRefused;
}

}  // namespace

Failure classify_failure(const HttpResponse& response) {
  const ErrorDocument document = parse_error_document(response.body).value_or(ErrorDocument{});
  const Cause& cause = cause_of(response, document);
  std::string details = fmt::format("HTTP {}", response.status);
  if (!document.code.empty()) details += " " + document.code.substr(0, 64);
  if (!document.message.empty()) details += ": " + document.message.substr(0, 300);
  if (&cause == &kClockSkew) details += "; the server's date is " + response.header("date").substr(0, 64);
  std::string region = document.region.empty() ? response.header("x-amz-bucket-region") : document.region;
  if (&cause != &kWrongRegion || !is_valid_name(region)) region.clear();
  if (!region.empty()) details += "; its region is " + region;
  return {.error = Error(cause.errc, fmt::format("{} ({}){}{}", cause.what, printable(details),
                                                 cause.cure.empty() ? "" : "; ", cause.cure)),
          .is_transient = cause.is_transient,
          .status = response.status,
          .code = document.code,
          .region = std::move(region)};
}

}  // namespace cairn::remote
