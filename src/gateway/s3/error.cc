#include "gateway/s3/error.h"

namespace cairn::s3 {
namespace {

constexpr CodeInfo kCodes[] = {
#define CAIRN_S3_ERROR(code, status, message) \
  {Code::code == Code::KmsNotFound ? "KMS.NotFoundException" : #code, status, message},
#include <utility>
#include "base/reason.h"
#include "gateway/s3/error_codes.inc"
#undef CAIRN_S3_ERROR
};

}  // namespace

const CodeInfo& code_info(Code code) { return kCodes[std::to_underlying(code)]; }

S3Error to_s3_error(const Error& error) {
  switch (error.reason()) {
    case Reason::no_bucket:
      return S3Error(Code::NoSuchBucket);
    case Reason::no_upload:
      return S3Error(Code::NoSuchUpload);
    case Reason::no_version:
      return S3Error(Code::NoSuchVersion);
    case Reason::no_encryption_key:
      return S3Error(Code::KmsNotFound);
    case Reason::quota_exceeded:
      return S3Error(Code::QuotaExceeded, error.message());
    case Reason::metadata_full:
      return S3Error(Code::InsufficientStorage, "A metadata store is full; 'cairn status' says which.");
    case Reason::object_lost:
      // Not the client's fault and not cured by trying again: say so where the code can't.
      return S3Error(Code::InternalError,
                     "The object's data is lost: its only copy was on a device that was removed as lost. Write the "
                     "object again, or delete it.");
    case Reason::object_locked:
      return S3Error(Code::AccessDenied, "The version is protected by object lock.");
    case Reason::user_disabled:
      return S3Error(Code::AccessDenied, "The user is disabled or suspended.");
    case Reason::restricted_key:
      return S3Error(Code::AccessDenied, "The user is in no group that may use the encryption key.");
    case Reason::wrong_customer_key:
      return S3Error(Code::InvalidArgument,
                     "The object is encrypted with a customer's key, and the request does not have that key.");
    default:
      break;
  }
  switch (error.code()) {
    case Errc::not_found:
      return S3Error(Code::NoSuchKey);
    case Errc::already_exists:
    case Errc::condition_failed:
      return S3Error(Code::PreconditionFailed);
    case Errc::no_space:
      return S3Error(Code::InsufficientStorage);
    case Errc::busy:
      return S3Error(Code::SlowDown);
    case Errc::corrupt:
      return S3Error(Code::InternalError, "The stored data is corrupt: its checksum does not match.");
    case Errc::timed_out:
    case Errc::unavailable:
    case Errc::closed:
    case Errc::cancelled:
      return S3Error(Code::ServiceUnavailable);
    case Errc::device_fenced:
      return S3Error(Code::ServiceUnavailable,
                     "A storage device needed for this request has failed or is missing. Run 'cairn status' on the "
                     "node for details.");
    case Errc::too_large:
      return S3Error(Code::EntityTooLarge);
    case Errc::invalid_argument:
      return S3Error(Code::InvalidArgument, error.message());
    case Errc::permission_denied:
    case Errc::unauthenticated:
      return S3Error(Code::AccessDenied);
    case Errc::unsupported:
      return S3Error(Code::NotImplemented);
    default:
      return S3Error(Code::InternalError);
  }
}

}  // namespace cairn::s3
