#include "gateway/s3/error.h"

namespace cairn::s3 {
namespace {

constexpr CodeInfo kCodes[] = {
#define CAIRN_S3_ERROR(code, status, message) \
  {Code::code == Code::KmsNotFound ? "KMS.NotFoundException" : #code, status, message},
#include <utility>
#include "gateway/s3/error_codes.inc"
#undef CAIRN_S3_ERROR
};

}  // namespace

const CodeInfo& code_info(Code code) { return kCodes[std::to_underlying(code)]; }

}  // namespace cairn::s3
