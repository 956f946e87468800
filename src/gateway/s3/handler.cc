#include "gateway/s3/handler.h"

#include <fmt/format.h>

#include <string>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/trace.h"
#include "gateway/s3/auth/assume_role.h"
#include "gateway/s3/bucket_operations.h"
#include "gateway/s3/cors.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"
#include "gateway/s3/writer_pump.h"
#include "gateway/s3/xml_response.h"

namespace cairn::s3 {
namespace {

// The client's, if it names one; else the request's id, so that what the nodes log can be found by it.
Trace trace_of(const http::Request& request, std::string_view request_id) {
  if (const auto named = Trace::from_traceparent(request.headers().value("traceparent"))) return *named;
  const auto id = Id128::parse(std::string(16, '0').append(request_id));
  return {.id = id.value_or(Id128()), .span = {}};
}

Answer load_bucket(Call& call) {
  CO_TRY(call.bucket_state, co_await call.store().find_bucket(call.bucket.substr(0, kMaxKeyBytes), call.context()));
  co_return S3Result<void>();
}

// S3's word for what the HTTP layer refuses.
Code code_of_status(int status) {
  switch (status) {
    case 408:
      return Code::RequestTimeout;
    case 414:
      return Code::InvalidURI;
    case 431:
      return Code::RequestHeaderSectionTooLarge;
    case 501:
      return Code::NotImplemented;
    case 503:
      return Code::SlowDown;
    default:
      return Code::InvalidRequest;
  }
}

bool is_sts_call(const Call& call) {
  if (!call.bucket.empty()) return false;
  const http::Method method = call.request.method();
  return method == http::Method::post || (method == http::Method::get && has_parameter(call.query, "Action"));
}

Task<void> answer_error(Call& call, const S3Error& error) {
  LOG(debug, "s3: {} {} {}: {}: {}", call.request_id, call.request.head().method_text, call.resource(), error.name(),
      error.message());
  if (call.response.started()) {
    call.response.abort();
    co_return;
  }
  if (error.status() == 503) call.response.set_header("Retry-After", "1");
  // HEAD's answer has no body that could tell the code; the text of the status isn't shown by most clients.
  if (call.request.method() == http::Method::head) call.response.set_header("x-amz-error-code", error.name());
  const bool sts = is_sts_call(call);
  (void)co_await send_xml(call,
                          sts ? render_sts_error(error, call.request_id)
                              : render_error(error, call.resource(), call.request_id, call.host_id),
                          error.status());
}

}  // namespace

Handler::Handler(const Context& context, Settings settings)
    : settings_(std::move(settings)),
      environment_{context.loop, context.wall_clock, context.store, settings_, context.federation},
      request_ids_(context.loop.rng().next()),
      access_log_(context.access_log),
      refused_(context.registry.counter("s3_requests_refused_total",
                                        "Requests that are malformed, name no operation or aren't authenticated")) {
  for (const Operation& operation : all_operations()) {
    const std::string label = fmt::format("operation=\"{}\"", operation.name);
    requests_.push_back(&context.registry.counter("s3_requests_total", "Requests by operation", label));
    errors_.push_back(&context.registry.counter("s3_errors_total", "Requests that failed, by operation", label));
  }
}

std::string Handler::new_request_id() { return fmt::format("{:016X}", request_ids_.next()); }

Task<S3Result<const Operation*>> Handler::admit(Call& call) {
  CO_TRY(address_of(call));
  if (is_sts_call(call)) {
    call.response.set_header("Cache-Control", "no-store");
    auto body = co_await call.request.read_all(kMaxStsBody);
    if (!body) co_return Code::MaxMessageLengthExceeded;
    CO_TRY(co_await authenticator_.authenticate(call, &*body));
    auto parameters = parse_query(*body);
    if (!parameters) co_return S3Error(Code::InvalidArgument, "The body has a malformed percent-encoding.");
    call.query.insert(call.query.end(), parameters->begin(), parameters->end());
    co_return operation_of(&assume_role);
  }
  // A browser sends no credentials with it.
  if (!call.bucket.empty() && call.request.method() == http::Method::options) {
    CO_TRY(co_await load_bucket(call));
    co_return operation_of(&preflight);
  }
  // First, so that a page can read every error, too.
  if (!call.bucket.empty() && call.request.headers().has("origin") && co_await load_bucket(call))
    add_cors_headers(call);
  CO_TRY(co_await authenticator_.authenticate(call));
  CO_TRY(call.query_headers.merge(call.request.headers(), call.query));
  CO_TRY(check_customer_key_transport(call));
  const Target target{.method = call.request.head().method_text,
                      .has_bucket = !call.bucket.empty(),
                      .has_key = !call.key.empty(),
                      .has_copy_source = call.headers().has("x-amz-copy-source")};
  auto operation = route(target, call.query);
  if (!operation && operation.error().code() == Code::MethodNotAllowed) {
    call.response.set_header("Allow", allowed_methods(target));
  }
  if (operation && !call.bucket.empty() && (*operation)->serve != &create_bucket) {
    if (!call.bucket_state) CO_TRY(co_await load_bucket(call));
    CO_TRY(check_bucket_owner(call, *call.bucket_state, "x-amz-expected-bucket-owner"));
  }
  co_return operation;
}

Answer Handler::serve(Call& call) {
  const auto admitted = co_await admit(call);
  if (!admitted) {
    refused_.add();
    co_return admitted.error();
  }
  const Operation& operation = **admitted;
  const auto index = static_cast<size_t>(&operation - all_operations().data());
  requests_[index]->add();
  call.operation = operation.name;
  S3Result<void> done = operation.action ? authorize(call, *operation.action) : S3Result<void>();
  if (done) done = co_await operation.serve(call);
  if (!done) errors_[index]->add();
  co_return done;
}

// Whoever asks support about an answer names its id: every answer has one, also when there was no request to speak of.
Task<void> Handler::refuse(int status, std::string_view reason, http::ResponseWriter& response) {
  refused_.add();
  const std::string request_id = new_request_id();
  LOG(debug, "s3: {} refused with {}: {}", request_id, status, reason);
  response.set_status(status);
  response.set_header("x-amz-request-id", request_id);
  response.set_header("x-amz-id-2", settings_.host_id);
  response.set_header("Content-Type", "application/xml");
  if (status == 503) response.set_header("Retry-After", "1");
  const S3Error error(code_of_status(status), std::string(reason));
  (void)co_await response.send(render_error(error, "/", request_id, settings_.host_id));
}

Task<void> Handler::handle(http::Request& request, http::ResponseWriter& response) {
  Call call{.environment = environment_,
            .request = request,
            .response = response,
            .request_id = new_request_id(),
            .host_id = settings_.host_id};
  call.deadline = environment_.loop.now() + settings_.request_time;
  call.trace = trace_of(request, call.request_id);
  call.requester.set_context({environment_.loop.now() + kStreamTime, request.cancel()},
                             objects::address_of_peer(request.peer()), call.request_id);
  response.set_header("x-amz-request-id", call.request_id);
  response.set_header("x-amz-id-2", call.host_id);
  const auto done = co_await serve(call);
  if (!done) co_await answer_error(call, done.error());
  const Duration took = environment_.loop.now() - call.deadline + settings_.request_time;
  if (call.bucket_state) traffic_.add(call.bucket, request, response, took);
  if (access_log_ == nullptr) co_return;
  const objects::AccessEntry entry{.unix_ns = call.now_unix_ns(),
                                   .duration = took,
                                   .protocol = "s3",
                                   .request_id = call.request_id,
                                   .user = call.user(),
                                   .access_key = call.authorization.access_key,
                                   .operation = call.operation,
                                   .bucket = call.bucket,
                                   .key = call.key,
                                   .error = done ? "" : done.error().name()};
  access_log_->append(objects::format_access(entry, request, response));
}

bool Handler::is_addressed(const http::Request& request) const {
  return request.headers().value("authorization").starts_with("AWS") || request.query().contains("X-Amz-Signature=") ||
         request.query().contains("AWSAccessKeyId=") || bucket_of_host(request.host(), settings_.domains);
}

}  // namespace cairn::s3
