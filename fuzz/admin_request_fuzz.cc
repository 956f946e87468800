// What the admin API parses beside JSON: credentials, the records of tokens, the queries of lists, and labels.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "admin/auth/authenticator.h"
#include "admin/requests/labels.h"
#include "admin/requests/page.h"
#include "base/assert.h"
#include "file/codec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn;
  using namespace cairn::admin;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto token = bearer_token(text)) {
    ASSERT(!token->empty() && text.ends_with(*token));
    if (const auto name = name_in_token(*token)) ASSERT(check_token_name(*name).has_value());
  }
  if (TokenRecord record; file::decode(text, record)) {
    ASSERT(file::encode(*unseal_token_record(seal_token_record(record))) == text);
    ASSERT(kAllRoles.has(record.principal.role));
  }
  const Request request{.method = "GET",
                        .path = "/v1/volumes",
                        .query = std::string(text),
                        .authorization = "",
                        .principal = Principal{.scope = "k8s-"}};
  if (auto page = Page::parse(request, {"label", "pool"}, Page::OtherQuery::check)) {
    ASSERT(!page->take("other"));
    (void)page->has_labels({{"a", "b"}});
    const size_t taken = size_t{page->take("k8s-a")} + size_t{page->take("k8s-b")};
    ASSERT(page->answer("volumes").value("total", taken) >= taken);
  }
  if (const auto body = nlohmann::json::parse(text, nullptr, false); body.is_object()) {
    if (const auto labels = revise_labels({}, body)) ASSERT(revise_labels(*labels, body).value() == *labels);
  }
  return 0;
}
