// Parsers of a server's responses. They are strict wherever a guess could make data look stored, complete or absent.
// Their errors are protocol_error.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "remote/http/transport.h"
#include "remote/signature.h"

namespace cairn::remote {

// Adds a status line or a header line to `response`. A status line discards what an interim response has left.
void parse_header_line(std::string_view line, HttpResponse& response);

struct ErrorDocument {
  std::string code{};
  std::string message{};
  std::string region{};
};
// None unless the body is an <Error>.
std::optional<ErrorDocument> parse_error_document(std::string_view body);

// Removes `root`, the remote's prefix, from the keys.
Result<ListPage> parse_listing(std::string_view body, bool versions, std::string_view root, const ListOptions& options);
// The parameters that request the page which `options` describes.
Query listing_query(bool versions, const std::string& root, const ListOptions& options);

Result<ObjectInfo> parse_object_info(HttpResponse response);
// Checks that the body is the requested range.
Result<GetResult> parse_object(HttpResponse response, const GetOptions& options);
Result<int64_t> parse_server_time(const HttpResponse& response);
Result<std::string> parse_upload_id(std::string_view body);
Result<std::string> parse_completed_etag(std::string_view body);
Result<Tags> parse_tags(std::string_view body);
Result<std::optional<Retention>> parse_retention(std::string_view body);
Result<bool> parse_legal_hold(std::string_view body);
Result<Versioning> parse_versioning(std::string_view body);
Result<LockConfiguration> parse_lock_configuration(std::string_view body);

Error invalid_response(std::string_view problem);

}  // namespace cairn::remote
