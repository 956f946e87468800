#include <optional>
#include <vector>

#include "gateway/objects/entity.h"
#include "gateway/s3/attributes.h"
#include "gateway/s3/conditions.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/late_answer.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/range.h"
#include "gateway/s3/selection.h"
#include "gateway/s3/writer_pump.h"
#include "gateway/s3/xml_response.h"

namespace cairn::s3 {
namespace {

constexpr Takes kCopyTakes{
    .acl = true, .encryption = true, .tags_and_lock = true, .source_key = true, .storage_class = true};

// Judges the source when it is opened: conditions, range, size.
class SourceChooser final : public object::RangeChooser {
 public:
  SourceChooser(const http::Headers& headers, bool with_range) : headers_(headers), with_range_(with_range) {}

  Result<object::ByteRange> choose(const object::ObjectInfo& info) override {
    auto range = judge(info);
    if (range) {
      length_ = range->length;
      return *range;
    }
    refusal_ = range.error();
    return Error(Errc::condition_failed, "refused by the gateway");
  }
  const std::optional<S3Error>& refusal() const { return refusal_; }
  uint64_t length() const { return length_; }

 private:
  S3Result<object::ByteRange> judge(const object::ObjectInfo& info) const {
    const auto conditions = ReadConditions::of_copy_source(headers_);
    if (conditions.judge(etag_of(info), info.modified_unix_ns) != Verdict::proceed) return Code::PreconditionFailed;
    object::ByteRange range{0, info.size};
    if (const auto header = headers_.get("x-amz-copy-source-range"); header && with_range_) {
      TRY(range, parse_copy_range(*header, info.size));
    }
    if (range.length > kMaxPutBytes) {
      return S3Error(
          Code::InvalidRequest,
          "The specified copy source is larger than the maximum allowable size for a copy source: 5368709120");
    }
    return range;
  }

  const http::Headers& headers_;
  bool with_range_;
  uint64_t length_ = 0;
  std::optional<S3Error> refusal_;
};

struct Opened {
  CopySource source;
  std::unique_ptr<object::Reader> reader;
  uint64_t length;
  bool tags_readable;
  std::vector<objects::ReadObject> path;
  object::BucketPtr bucket;  // that has the data; null if it consists of segments
};

Task<S3Result<Opened>> open_source(Call& call, bool with_range) {
  if (!with_range && call.headers().has("x-amz-copy-source-range")) {
    co_return S3Error(Code::InvalidArgument, "Only UploadPartCopy accepts x-amz-copy-source-range.");
  }
  // An empty body in aws-chunked coding has a length, too.
  if (call.request.content_length().value_or(0) > 0 && call.headers().value("x-amz-decoded-content-length") != "0") {
    co_return S3Error(Code::InvalidRequest, "A request with x-amz-copy-source must not have a body.");
  }
  CO_TRY(auto source, parse_copy_source(call.headers().value("x-amz-copy-source")));
  CO_TRY(check_key(source.key));
  CO_TRY(const auto bucket,
         co_await call.store().find_bucket(source.bucket.substr(0, kMaxKeyBytes), call.requester.context()));
  CO_TRY(check_bucket_owner(call, *bucket, "x-amz-source-expected-bucket-owner"));
  CO_TRY(const auto key, customer_key_of(call.headers(), true));
  SourceChooser chooser(call.headers(), with_range);
  objects::Entity entity{.is_copy_source = true};
  call.other_version = source.version;
  auto reader = co_await objects::open_entity(call.requester, bucket, {source.key, source.version}, kFollowAsS3,
                                              &chooser, entity);
  call.other_version.reset();
  if (chooser.refusal()) co_return *chooser.refusal();
  if (!reader && source.version && object::delete_marker_of(reader.error())) {
    co_return S3Error(Code::InvalidRequest, "The source of a copy can't be a delete marker.");
  }
  if (!reader) co_return to_s3_error(reader.error());
  CO_TRY(unlock((*reader)->info().encryption, key, reader->get()));
  if (entity.bucket->config.versioning != object::Versioning::off) {
    call.response.set_header("x-amz-copy-source-version-id", object::format_version((*reader)->info().version));
  }
  const bool tags_readable =
      call.requester.may(access::Action::get_object_tagging, *entity.bucket, entity.key, &(*reader)->info());
  co_return Opened{std::move(source), *std::move(reader),     chooser.length(),
                   tags_readable,     std::move(entity.path), entity.manifest_etag.empty() ? entity.bucket : nullptr};
}

S3Result<std::optional<ChecksumKind>> requested_checksum(const Call& call, const object::ObjectInfo& source) {
  std::optional<ChecksumKind> kind;
  if (const auto named = call.headers().get("x-amz-checksum-algorithm")) {
    kind = checksum_by_name(*named);
    if (!kind) return S3Error(Code::InvalidRequest, "Checksum algorithm provided is unsupported.");
  } else if (source.checksum) {
    kind = checksum_by_name(source.checksum->algorithm);
  }
  return kind;
}

// COPY, the default, or REPLACE.
S3Result<bool> replaces(const Call& call, std::string_view header) {
  const std::string_view directive = call.headers().value(header);
  if (directive.empty() || directive == "COPY") return false;
  if (directive == "REPLACE") return true;
  return S3Error(Code::InvalidArgument, std::string(header) + " must be COPY or REPLACE.");
}

// What else than metadata makes a copy of an object onto itself worth while.
bool changes_something_else(const Call& call) {
  const http::Headers& headers = call.headers();
  return call.config().encryption.mode != object::EncryptionMode::none || headers.has("x-amz-storage-class") ||
         headers.has("x-amz-checksum-algorithm") || headers.has("x-amz-website-redirect-location") ||
         headers.has("x-amz-server-side-encryption") || headers.has("x-amz-server-side-encryption-customer-key") ||
         headers.has("x-amz-copy-source-server-side-encryption-customer-key");
}

// A copy under way, and what it will answer.
struct Copying {
  Call& call;
  Opened& from;
  object::Writer& writer;
  std::optional<ChecksumKind> checksum;
  object::Writer::Commit commit;
  ExpectedObject expected;  // of a part, only the encryption
  bool is_part = false;

  void announce() { is_part ? describe_encryption(call, expected.info.encryption) : expected.announce(call); }
};

// A checksum that the source lacks can only be computed from the bytes.
Task<bool> share_source(Copying* work) {
  const object::ObjectInfo& source = work->from.reader->info();
  const auto stored = source.checksum ? checksum_by_name(source.checksum->algorithm) : std::nullopt;
  if (work->is_part || work->from.bucket == nullptr || work->checksum != stored) co_return false;
  work->commit.etag = source.etag;
  work->commit.checksum = source.checksum;
  co_return co_await work->writer.share({work->from.bucket, source});
}

Task<S3Result<std::string>> run_copy(Copying* work) {
  if (!co_await share_source(work)) {
    auto copied = co_await pump_object(work->call.request, *work->from.reader, work->writer, work->checksum);
    if (!copied) {
      co_await work->writer.abort();
      co_return std::move(copied).error();
    }
    work->commit.etag = copied->etag;
    work->commit.checksum = copied->checksum;
  }
  work->commit.version = &work->expected.version;
  CO_TRY(const auto info, co_await work->writer.commit(std::move(work->commit)));
  if (!work->is_part) {
    CO_TRY(work->expected.confirm(work->call, info));
  } else if (!work->call.response.started()) {
    describe_encryption(work->call, info.encryption);
  }
  co_return render_copy(work->is_part ? "CopyPartResult" : "CopyObjectResult", info.etag, info.modified_unix_ns,
                        info.checksum);
}

}  // namespace

Answer copy_object(Call& call) {
  CO_TRY(check_key(call.key));
  CO_TRY(check_unsupported_headers(call.headers(), kCopyTakes));
  CO_TRY(const bool replace, replaces(call, "x-amz-metadata-directive"));
  CO_TRY(const bool replace_tags, replaces(call, "x-amz-tagging-directive"));
  if (!replace_tags && !call.headers().value("x-amz-tagging").empty()) {
    co_return S3Error(Code::InvalidRequest, "A copy takes x-amz-tagging only with x-amz-tagging-directive: REPLACE.");
  }
  object::Writer::Commit commit{.event = object::EventKind::copy};
  CO_TRY(commit.conditions, write_conditions(call.headers()));
  if (replace) {
    CO_TRY(commit.attributes, attributes_of(call.headers()));
  }
  CO_TRY(auto from, co_await open_source(call, false));
  if (!replace && !replace_tags && !changes_something_else(call) && from.source.bucket == call.bucket &&
      from.source.key == call.key && !from.source.version) {
    co_return S3Error(Code::InvalidRequest,
                      "This copy request is illegal because it is trying to copy an object to itself without changing "
                      "the object's metadata, storage class, website redirect location or encryption attributes.");
  }
  objects::guard_self_copy(from.path, call.bucket, call.key, commit.conditions);
  const object::Attributes& source = from.reader->info().attributes;
  if (!replace)
    commit.attributes = {
        .content_type = source.content_type, .headers = source.headers, .user_metadata = source.user_metadata};
  if (const auto redirect = call.headers().get("x-amz-website-redirect-location")) {
    commit.attributes.headers["x-amz-website-redirect-location"] = *redirect;
  }
  if (!replace_tags && !source.tags.empty()) {
    if (!from.tags_readable)
      co_return S3Error(Code::AccessDenied, "Copying the source's tags needs s3:GetObjectTagging.");
    call.body_tags = source.tags;
    CO_TRY(authorize(call, access::Action::put_object));
  }
  CO_TRY(const auto encryption, co_await read_new_object(call, commit.attributes));
  CO_TRY(const auto kind, requested_checksum(call, from.reader->info()));
  ExpectedObject expected{.info = {.key = call.key,
                                   .size = from.length,
                                   .attributes = {.tags = commit.attributes.tags},
                                   .encryption = encryption_to_expect(call, encryption)}};
  CO_TRY(co_await expected.reserve_version(call));
  CO_TRY(const auto writer, co_await open_writer(call, encryption, {from.length, commit.attributes.storage_class}));
  Copying work{call, from, *writer, kind, std::move(commit), std::move(expected)};
  co_return co_await answer_late(call, &run_copy, &work);
}

Answer upload_part_copy(Call& call) {
  CO_TRY(check_unsupported_headers(call.headers(), kCopyTakes));
  CO_TRY(const auto number, part_number_of(call.query));
  if (!number) co_return S3Error(Code::InvalidArgument, "UploadPartCopy needs a partNumber.");
  CO_TRY(const auto options, co_await find_upload(call));
  CO_TRY(auto from, co_await open_source(call, true));
  CO_TRY(const auto writer, co_await open_part_writer(call, options.encryption, *number, from.length));
  const ExpectedObject expected{.info = {.encryption = options.encryption}};
  Copying work{call, from, *writer, checksum_by_name(options.checksum_algorithm), {}, expected, true};
  co_return co_await answer_late(call, &run_copy, &work);
}

}  // namespace cairn::s3
