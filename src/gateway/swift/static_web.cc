#include "gateway/swift/static_web.h"

#include <fmt/format.h>

#include <algorithm>

#include "gateway/http/scheme.h"
#include "gateway/s3/xml_writer.h"
#include "gateway/swift/containers.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/metadata.h"
#include "gateway/swift/objects/reads.h"

namespace cairn::swift {
namespace {

std::string web_setting(const Call& call, std::string_view name) {
  return std::string(
      value_of(call.bucket->config.container_headers, fmt::format("x-container-meta-web-{}", name).c_str()));
}

std::string render_web_listing(const Call& call, const std::vector<ListingEntry>& entries) {
  const std::string title = "Listing of " + s3::xml_text(call.path);
  std::string page = fmt::format("<!DOCTYPE html>\n<html>\n<head>\n<title>{}</title>\n", title);
  if (std::string css = web_setting(call, "listings-css"); !css.empty()) {
    if (!css.starts_with('/') && !css.starts_with("http://") && !css.starts_with("https://")) {
      css = s3::uri_encode(css, true);
      for (auto depth = std::ranges::count(call.object, '/'); depth > 0; --depth) css.insert(0, "../");
    }
    page += fmt::format("<link rel=\"stylesheet\" type=\"text/css\" href=\"{}\" />\n", s3::xml_text(css));
  }
  page += fmt::format(
      "</head>\n<body>\n<h1 id=\"title\">{}</h1>\n<table "
      "id=\"listing\">\n<tr><th>Name</th><th>Size</th><th>Date</th></tr>\n",
      title);
  if (!call.object.empty()) page += "<tr><td><a href=\"../\">../</a></td><td></td><td></td></tr>\n";
  for (const ListingEntry& entry : entries) {
    const std::string_view name = std::string_view(entry.name).substr(call.object.size());
    if (name.empty()) continue;
    const auto field = [&](std::string_view wanted) {
      const auto found = std::ranges::find(entry.fields, wanted, &ListingEntry::Field::name);
      return found == entry.fields.end() ? std::string() : found->value;
    };
    page += fmt::format("<tr><td><a href=\"{}\">{}</a></td><td>{}</td><td>{}</td></tr>\n", s3::uri_encode(name, true),
                        s3::xml_text(name), field("bytes"), field("last_modified").substr(0, 19));
  }
  return page + "</table>\n</body>\n</html>\n";
}

Answer redirect_to_folder(Call& call) {
  call.response.set_header("Location", http::origin_of(call.request).append(call.request.path()).append("/"));
  return send(call, 301);
}

// The call's object is empty or ends with a slash.
Answer serve_folder(Call& call) {
  if (const std::string index = web_setting(call, "index"); !index.empty()) {
    const Outcome<void> served = co_await get_object(call, call.object + index);
    if (served || served.error().status != 404) co_return served;
  }
  if (!is_true(web_setting(call, "listings"))) co_return Failure{404};
  CO_TRY(authorize(call, access::Action::list_bucket));
  CO_TRY(const auto entries,
         co_await list_container(call, {.query = {.prefix = call.object, .delimiter = "/", .max_keys = kMaxListing}},
                                 false));
  if (entries.empty() && !call.object.empty()) co_return Failure{404};
  co_return co_await send(call, 200, render_web_listing(call, entries));
}

Task<bool> is_folder(Call& call) {
  objects::Entity entity;
  const std::string index = web_setting(call, "index");
  if (!index.empty() &&
      co_await objects::head_entity(call.requester, call.bucket, call.object + "/" + index, {}, entity))
    co_return true;
  if (!authorize(call, access::Action::list_bucket)) co_return false;
  const auto below = co_await list_container(call, {.query = {.prefix = call.object + "/", .max_keys = 1}}, false);
  co_return below && !below->empty();
}

Answer serve_page(Call& call) {
  if (call.object.size() > kMaxObjectName) co_return Failure{404};
  if (web_setting(call, "index").empty() && !is_true(web_setting(call, "listings"))) {
    co_return co_await (call.object.empty() ? get_container(call) : get_object(call, call.object));
  }
  if (call.path.ends_with('/')) co_return co_await serve_folder(call);
  if (call.object.empty()) co_return co_await redirect_to_folder(call);
  objects::Entity entity;
  const auto found = co_await objects::head_entity(call.requester, call.bucket, call.object, {}, entity);
  const std::string folder_type = web_setting(call, "directory-type");
  const bool marks_folder =
      found && entity.info.size <= 1 &&
      entity.info.attributes.content_type == (folder_type.empty() ? "application/directory" : folder_type);
  if (marks_folder || (found.code() == Errc::not_found && co_await is_folder(call)))
    co_return co_await redirect_to_folder(call);
  co_return co_await get_object(call, call.object);
}

}  // namespace

bool is_web_request(const Call& call) {
  if (!call.bucket || (call.method() != "GET" && call.method() != "HEAD") || call.link_expires_s) return false;
  if (!call.requester.principal().is_anonymous() && !is_true(call.headers().value("x-web-mode"))) return false;
  return !web_setting(call, "index").empty() || is_true(web_setting(call, "listings")) ||
         !web_setting(call, "error").empty();
}

Answer serve_web(Call& call) {
  Outcome<void> served = co_await serve_page(call);
  const std::string error_page = web_setting(call, "error");
  if (served || error_page.empty() || call.response.started()) co_return served;
  const int status = served.error().status;
  co_return co_await get_object(call, std::to_string(status) + error_page, status) ? Outcome<void>()
                                                                                   : std::move(served);
}

}  // namespace cairn::swift
