#include "gateway/s3/replication.h"

#include <array>
#include <memory>
#include <utility>

#include "gateway/s3/config/documents.h"
#include "gateway/s3/config/replication_rules.h"
#include "gateway/s3/payload.h"

namespace cairn::s3 {

Answer change_replication(Call& call) {
  object::Replication* const replication = call.store().replication();
  if (replication == nullptr) co_return Code::NotImplemented;
  object::Replication::Rules rules;
  if (call.request.method() == http::Method::put) {
    CO_TRY(const std::string body, co_await read_document(call, kMaxDocumentBytes, {.etag = false}));
    CO_TRY(rules, parse_replication(body));
    // Terraform enables versioning in parallel, and retries only after this wording.
    if (call.config().versioning != object::Versioning::enabled)
      co_return S3Error(Code::InvalidRequest, "Versioning must be 'Enabled' on the bucket for replication.");
    // A key that a policy limits has been handed to somebody else.
    const access::Principal& who = call.requester.principal();
    rules.by_administrator =
        who.user == access::kAdministrator && !who.restricted && !who.key_policy && !who.session_policy;
  }
  const Result<void> changed = co_await replication->configure(call.bucket, std::move(rules), call.context());
  if (changed) co_return S3Result<void>();
  const std::string& message = changed.error().message();
  if (changed.code() == Errc::permission_denied) co_return S3Error(Code::AccessDenied, message);
  if (changed.code() == Errc::too_large) co_return S3Error(Code::MaxMessageLengthExceeded, message);
  if (changed.code() == Errc::invalid_argument || changed.code() == Errc::condition_failed)
    co_return S3Error(Code::InvalidRequest, message);
  co_return to_s3_error(changed.error());
}

S3Result<void> read_replica_header(const Call& call, access::Action action, object::WriteConditions& conditions) {
  const auto header = call.headers().get(object::kReplicaHeader);
  if (!header) return {};
  TRY(authorize(call, action));
  // Or the holder of a presigned URL could add it, and backdate an object or pin it as current.
  if (std::ranges::count(call.authorization.signed_headers, object::kReplicaHeader) == 0)
    return S3Error(Code::AccessDenied, "The header x-cairn-replica must be signed.");
  TRY(auto version, object::parse_replica_header(*header));
  conditions.imported = std::make_shared<object::ImportedVersion>(std::move(version));
  return {};
}

void describe_replication(Call& call, const object::ObjectInfo& info) {
  // In the order of ReplicationState.
  static constexpr std::array<std::string_view, 5> kStatuses = {"", "PENDING", "COMPLETED", "FAILED", "REPLICA"};
  const object::VersionReplication& replication = info.replication;
  if (replication.state == object::ReplicationState::none) return;
  call.response.set_header("x-amz-replication-status", kStatuses[std::to_underlying(replication.state)]);
  if (!replication.origin.empty()) call.response.set_header(object::kReplicaOriginHeader, replication.origin);
}

}  // namespace cairn::s3
