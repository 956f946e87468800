// QueryHeaders: a request's headers, together with the x-amz-* parameters of its signed query. Presigners move such
// headers there, since whoever follows a link sends none.
#pragma once

#include <forward_list>
#include <string>
#include <string_view>

#include "gateway/http/headers.h"
#include "gateway/s3/error.h"
#include "gateway/s3/uri.h"

namespace cairn::s3 {

// Content-Type, Content-MD5 and Cache-Control, which version 2 of the JavaScript SDK moves there too.
bool is_standard_query_header(std::string_view name);

// `name` is in lower case.
bool can_be_header(std::string_view name, std::string_view value);

class QueryHeaders {
 public:
  // Both outlive it. Errors: InvalidArgument, for a parameter that can't be a header or that contradicts one.
  S3Result<void> merge(const http::Headers& headers, const QueryParameters& query);
  // Null: the query has none.
  const http::Headers* merged() const { return merged_.size() == 0 ? nullptr : &merged_; }

 private:
  std::forward_list<std::string> names_;  // in lower case
  http::Headers merged_;
};

}  // namespace cairn::s3
