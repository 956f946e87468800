#include "node/web/web_front.h"

#include <fmt/format.h>

#include "base/health_codes.h"
#include "oidc/diagnosis.h"

namespace cairn::node {
namespace {

constexpr Duration kCertificateInterval = milliseconds(500);
constexpr Duration kAccessLogInterval = milliseconds(200);

s3::Settings s3_settings(const NodeSettings& settings) {
  return {.region = settings.s3_region,
          .domains = settings.s3_domains,
          .public_hosts = settings.s3_public_hosts,
          .request_time = settings.s3_request_timeout};
}

swift::Settings swift_settings(const NodeSettings& settings) {
  return {.domains = settings.swift_domains,
          .keystone_url = settings.swift_keystone_url,
          .keystone_owner_roles = settings.swift_keystone_owner_roles};
}

http::Options s3_http_options(const NodeSettings& settings, mem::ZeroCopy& zero_copy) {
  http::Options options;
  options.zero_copy = &zero_copy;
  options.metrics_label = "listener=\"s3\"";
  options.max_connections = settings.s3_max_connections;
  options.max_fields = 256;  // Swift has 90 items of metadata, and as many headers that remove one
  options.head_time = settings.s3_header_timeout;
  options.idle_time = settings.s3_idle_timeout;
  options.stall_time = settings.s3_stall_timeout;
  return options;
}

std::unique_ptr<AccessLogFile> access_log_of(const WebFront::Context& context) {
  Counter& dropped =
      context.registry.counter("s3_access_log_dropped_total", "Lines that could not be written to the access log");
  if (context.settings.s3_access_log.empty()) return nullptr;
  return std::make_unique<AccessLogFile>(context.settings.s3_access_log, *context.shared.file_thread, context.reactor,
                                         dropped);
}

}  // namespace

Result<void> check_web_settings(const NodeSettings& settings) {
  const std::string& url = settings.swift_keystone_url;
  if (!url.empty() && !url.starts_with("http://") && !url.starts_with("https://")) {
    return Error(Errc::invalid_argument,
                 fmt::format("swift.keystone_url: '{}' is not a URL; use for example https://keystone:5000/v3", url));
  }
  if (!settings.gateway_node.empty() && !settings.tls_certificate.empty()) {
    return Error(
        Errc::invalid_argument,
        "a volume gateway serves its metrics without TLS; remove tls.certificate and tls.key from its settings");
  }
  TRY(TlsFiles::open(settings));
  return {};
}

Result<std::unique_ptr<WebFront::Shared>> WebFront::Shared::create(const NodeSettings& settings) {
  TRY(check_web_settings(settings));
  auto shared = std::make_unique<Shared>();
  TRY(shared->tls, TlsFiles::open(settings));
  if (!settings.s3_access_log.empty()) {
    if (auto opened = append_to_access_log(settings.s3_access_log, ""); !opened)
      return std::move(opened).error().with_context("s3.access_log");
  }
  if (shared->tls || !settings.s3_access_log.empty())
    shared->file_thread = std::make_unique<OffloadPool>("cairn-files", 1);
  // Now, so that they don't inherit the CPUs of a reactor, and work at the task limit.
  TRY(shared->webhook_threads.start());
  if (!settings.swift_keystone_url.empty()) TRY(shared->keystone_threads.start());
  return shared;
}

WebFront::WebFront(const Context& context)
    : context_(context),
      access_log_(access_log_of(context)),
      keystone_(context.shared.keystone_threads, context.reactor),
      oidc_caller_(context.shared.oidc_threads, context.reactor),
      federation_(context.reactor, context.wall_clock, context.store, oidc_caller_),
      s3_({context.reactor, context.wall_clock, context.store, context.registry, access_log_.get(), &federation_},
          s3_settings(context.settings)),
      swift_({context.reactor, context.wall_clock, context.store, context.registry, s3_,
              context.settings.swift_keystone_url.empty() ? nullptr : &keystone_, access_log_.get()},
             swift_settings(context.settings)),
      front_(context.reactor,
             http::Server::Context{context.reactor, context.pool, context.registry, context.wall_clock},
             s3_http_options(context.settings, context.zero_copy), swift_),
      servers_{&front_.server()},
      background_(context.reactor) {}

Result<void> WebFront::open(const Address& at) {
  if (context_.shared.tls) {
    use_certificate();
    background_.spawn(&WebFront::follow_certificate, this);
  }
  if (access_log_) background_.spawn(&WebFront::write_access_log, this);
  // A login can fail on any reactor.
  if (!context_.settings.swift_keystone_url.empty()) background_.spawn(&WebFront::watch_keystone, this);
  Loop* const loop = &context_.reactor;
  background_.spawn(&oidc::watch_providers, &federation_, loop, &context_.alarms, context_.first, background_.token());
  return front_.open(at);
}

Task<void> WebFront::close(Duration grace) {
  co_await front_.close(grace);
  co_await background_.close();
  if (access_log_) co_await access_log_->flush();
}

void WebFront::use_certificate() {
  for (http::Server* server : servers_)
    server->use_tls(context_.shared.tls->current(), context_.settings.tls_allow_plain == "on");
}

Task<void> WebFront::follow_certificate() {
  while (co_await context_.reactor.sleep(kCertificateInterval, background_.token())) {
    if (context_.first) {
      co_await offload(*context_.shared.file_thread, context_.reactor, [this] { context_.shared.tls->reload(); });
      const std::optional<Alarm> alarm = context_.shared.tls->expiry_alarm(context_.wall_clock);
      context_.alarms.set("certificate", alarm.has_value(), alarm.value_or(Alarm()));
    }
    use_certificate();
  }
}

Task<void> WebFront::watch_keystone() {
  while (co_await context_.reactor.sleep(seconds(1), background_.token())) {
    const std::optional<Time> failed_at = swift_.keystone().failed_at();
    // This reactor may get no further request that would show a recovery.
    const bool has_failed = failed_at && context_.reactor.now() - *failed_at <= seconds(60);
    context_.alarms.set("keystone", has_failed,
                        {.code = health_code::kKeystoneUnavailable,
                         .what = "Keystone does not validate tokens",
                         .danger = "Swift requests with its tokens fail",
                         .cure = "repair Keystone or swift.keystone_url; the node's log has the cause"});
  }
}

Task<void> WebFront::write_access_log() {
  while (co_await context_.reactor.sleep(kAccessLogInterval, background_.token())) co_await access_log_->flush();
}

}  // namespace cairn::node
