// S3's errors: one table of codes, HTTP statuses and default texts.
// Reference: the error list of the Amazon S3 API ("Error responses").
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"  // TRY, CO_TRY

namespace cairn::s3 {

enum class Code : uint8_t {
#define CAIRN_S3_ERROR(code, status, message) code,
#include "gateway/s3/error_codes.inc"
#undef CAIRN_S3_ERROR
};

struct CodeInfo {
  std::string_view name;     // as it stands in <Code>
  int status;                // HTTP
  std::string_view message;  // the default <Message>
};
const CodeInfo& code_info(Code code);

// An answer to the client: a code and, where the default text doesn't say enough, a better one.
class [[nodiscard]] S3Error {
 public:
  explicit S3Error(Code code) : code_(code) {}
  S3Error(Code code, std::string message) : code_(code), message_(std::move(message)) {}

  Code code() const { return code_; }
  int status() const { return code_info(code_).status; }
  std::string_view name() const { return code_info(code_).name; }
  std::string_view message() const { return message_.empty() ? code_info(code_).message : message_; }

 private:
  Code code_;
  std::string message_;
};

// What an error of the layers below means to an S3 client.
S3Error to_s3_error(const Error& error);

// Like cairn::Result, for functions whose errors are answers to an S3 client. TRY and CO_TRY work with it.
template <typename T>
class [[nodiscard]] S3Result : public std::expected<T, S3Error> {
 public:
  using std::expected<T, S3Error>::expected;
  // NOLINTNEXTLINE(google-explicit-constructor): `return S3Error(...)` must read like that
  S3Result(S3Error error) : std::expected<T, S3Error>(std::unexpected(std::move(error))) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  S3Result(Code code) : S3Result(S3Error(code)) {}
  // NOLINTNEXTLINE(google-explicit-constructor): lets TRY pass on the error of a cairn::Result
  S3Result(const Error& error) : S3Result(to_s3_error(error)) {}
};

}  // namespace cairn::s3
