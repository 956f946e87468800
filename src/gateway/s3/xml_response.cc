#include "gateway/s3/xml_response.h"

#include <fmt/format.h>

#include "gateway/http/date.h"
#include "gateway/s3/selection.h"
#include "gateway/s3/uri.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

// In whole seconds, as the header Last-Modified has it: clients compare the two.
std::string format_last_modified(int64_t unix_ns) { return http::format_iso8601_ms(unix_ns - unix_ns % 1'000'000'000); }

std::string quoted(std::string_view etag) { return fmt::format("\"{}\"", etag); }

// Keys and what is derived from them, in the encoding that the client asked for.
struct NameEncoder {
  bool is_url;

  std::string operator()(std::string_view name) const { return is_url ? uri_encode(name, true) : std::string(name); }
};

void write_object(XmlWriter& xml, const ListView& view, const object::ObjectInfo& info, const NameEncoder& name,
                  bool as_version) {
  const std::string& owner = info.attributes.owner.empty() ? view.owner : info.attributes.owner;
  xml.open(!as_version ? "Contents" : info.delete_marker ? "DeleteMarker" : "Version");
  xml.element("Key", name(info.key));
  if (as_version) {
    xml.element("VersionId", object::format_version(info.version));
    xml.element("IsLatest", info.latest);
    // A replica's sender chooses its LastModified, so a restore can't trust that.
    if (info.replication.received_unix_ns != 0)
      xml.element("CairnReceived", format_last_modified(info.replication.received_unix_ns));
  }
  xml.element("LastModified", format_last_modified(info.modified_unix_ns));
  if (view.fetch_owner) write_owner(xml, "Owner", owner, view.names);
  if (info.delete_marker) return xml.close();
  xml.element("ETag", s3::quoted(etag_of(info)));
  if (info.checksum) {
    xml.element("ChecksumAlgorithm", info.checksum->algorithm);
    xml.element("ChecksumType", info.checksum->full_object ? "FULL_OBJECT" : "COMPOSITE");
  }
  xml.element("Size", listed_size(info));
  xml.element("StorageClass", storage_class_name(info.attributes.storage_class));
  xml.close();
}

void write_prefixes(XmlWriter& xml, const std::vector<std::string>& prefixes, const NameEncoder& name) {
  for (const std::string& prefix : prefixes) {
    xml.open("CommonPrefixes");
    xml.element("Prefix", name(prefix));
    xml.close();
  }
}

std::string finish_listing(XmlWriter xml, const ListView& view, const object::ListResult& result, bool as_versions) {
  const NameEncoder name{view.url_encoding};
  xml.element("MaxKeys", static_cast<uint64_t>(view.query.max_keys));
  if (!view.query.delimiter.empty()) xml.element("Delimiter", name(view.query.delimiter));
  xml.element("IsTruncated", result.truncated);
  for (const auto& info : result.objects) write_object(xml, view, info, name, as_versions);
  write_prefixes(xml, result.common_prefixes, name);
  if (view.url_encoding) xml.element("EncodingType", "url");
  return std::move(xml).finish();
}

}  // namespace

void write_checksum(XmlWriter& xml, const std::optional<object::Checksum>& checksum) {
  if (!checksum) return;
  xml.element("Checksum" + checksum->algorithm, checksum->value);
  xml.element("ChecksumType", checksum->full_object ? "FULL_OBJECT" : "COMPOSITE");
}

void write_owner(XmlWriter& xml, std::string_view tag, std::string_view owner, const DisplayNames& names) {
  const auto name = names.find(owner);
  if (!tag.empty()) xml.open(tag);
  xml.element("ID", owner);
  xml.element("DisplayName", name != names.end() ? std::string_view(name->second) : owner);
  if (!tag.empty()) xml.close();
}

std::string render_error(const S3Error& error, std::string_view resource, std::string_view request_id,
                         std::string_view host_id) {
  XmlWriter xml("Error", XmlWriter::Namespace::none);
  xml.element("Code", error.name());
  xml.element("Message", error.message());
  xml.element("Resource", resource);
  xml.element("RequestId", request_id);
  xml.element("HostId", host_id);
  return std::move(xml).finish();
}

std::string render_buckets(const BucketsView& view) {
  XmlWriter xml("ListAllMyBucketsResult");
  write_owner(xml, "Owner", view.owner, view.names);
  if (!view.prefix.empty()) xml.element("Prefix", view.prefix);
  if (!view.next_token.empty()) xml.element("ContinuationToken", view.next_token);
  xml.open("Buckets");
  for (const auto& bucket : view.buckets) {
    xml.open("Bucket");
    xml.element("Name", bucket.name);
    xml.element("CreationDate", http::format_iso8601_ms(bucket.created_unix_ns));
    if (!view.region.empty()) xml.element("BucketRegion", view.region);
    xml.close();
  }
  return std::move(xml).finish();
}

std::string render_location(std::string_view region) {
  // us-east-1 is told as an empty constraint, which is what clients of that region expect.
  XmlWriter xml("LocationConstraint");
  if (region != "us-east-1") xml.raw(xml_text(region));
  return std::move(xml).finish();
}

std::string render_list(const ListView& view, const object::ListResult& result) {
  const NameEncoder name{view.url_encoding};
  XmlWriter xml("ListBucketResult");
  xml.element("Name", view.bucket);
  xml.element("Prefix", name(view.query.prefix));
  if (view.version == 1) {
    xml.element("Marker", name(view.marker));
    // Clients without a delimiter go on from the last key; with one, the last entry may be a prefix.
    if (result.truncated) xml.element("NextMarker", name(result.next));
  } else {
    xml.element("KeyCount", static_cast<uint64_t>(result.objects.size() + result.common_prefixes.size()));
    if (!view.continuation_token.empty()) xml.element("ContinuationToken", view.continuation_token);
    if (!view.start_after.empty()) xml.element("StartAfter", name(view.start_after));
    if (result.truncated) xml.element("NextContinuationToken", view.next_token);
  }
  return finish_listing(std::move(xml), view, result, /*as_versions=*/false);
}

std::string render_versions(const ListView& view, const object::ListResult& result) {
  const NameEncoder name{view.url_encoding};
  XmlWriter xml("ListVersionsResult");
  xml.element("Name", view.bucket);
  xml.element("Prefix", name(view.query.prefix));
  xml.element("KeyMarker", name(view.marker));
  xml.element("VersionIdMarker", view.query.after_version.transform(&object::format_version).value_or(""));
  if (result.truncated) {
    xml.element("NextKeyMarker", name(result.next));
    xml.element("NextVersionIdMarker", object::format_version(result.next_version));
  }
  return finish_listing(std::move(xml), view, result, /*as_versions=*/true);
}

std::string render_initiate_upload(std::string_view bucket, std::string_view key, std::string_view upload_id) {
  XmlWriter xml("InitiateMultipartUploadResult");
  xml.element("Bucket", bucket);
  xml.element("Key", key);
  xml.element("UploadId", upload_id);
  return std::move(xml).finish();
}

std::string render_complete_upload(std::string_view location, std::string_view bucket, std::string_view key,
                                   std::string_view etag, const std::optional<object::Checksum>& checksum) {
  XmlWriter xml("CompleteMultipartUploadResult");
  xml.element("Location", location);
  xml.element("Bucket", bucket);
  xml.element("Key", key);
  xml.element("ETag", s3::quoted(etag));
  write_checksum(xml, checksum);
  return std::move(xml).finish();
}

std::string render_copy(std::string_view root, std::string_view etag, int64_t modified_unix_ns,
                        const std::optional<object::Checksum>& checksum) {
  XmlWriter xml(root);
  xml.element("LastModified", format_last_modified(modified_unix_ns));
  xml.element("ETag", s3::quoted(etag));
  write_checksum(xml, checksum);
  return std::move(xml).finish();
}

std::string render_parts(const PartsView& view, const object::ObjectStore::PartList& parts) {
  const NameEncoder name{view.url_encoding};
  XmlWriter xml("ListPartsResult");
  xml.element("Bucket", view.bucket);
  xml.element("Key", name(view.key));
  xml.element("UploadId", view.upload_id);
  write_owner(xml, "Initiator", view.owner, view.names);
  write_owner(xml, "Owner", view.owner, view.names);
  xml.element("StorageClass", storage_class_name(view.storage_class));
  xml.element("PartNumberMarker", uint64_t{view.after});
  if (parts.more) xml.element("NextPartNumberMarker", uint64_t{parts.parts.back().number});
  xml.element("MaxParts", view.max_parts);
  xml.element("IsTruncated", parts.more);
  if (!view.checksum_algorithm.empty()) xml.element("ChecksumAlgorithm", view.checksum_algorithm);
  if (!view.checksum_type.empty()) xml.element("ChecksumType", view.checksum_type);
  if (view.url_encoding) xml.element("EncodingType", "url");
  for (const auto& part : parts.parts) {
    xml.open("Part");
    xml.element("PartNumber", uint64_t{part.number});
    xml.element("LastModified", format_last_modified(part.modified_unix_ns));
    xml.element("ETag", s3::quoted(part.etag));
    xml.element("Size", part.size);
    if (part.checksum) xml.element("Checksum" + part.checksum->algorithm, part.checksum->value);
    xml.close();
  }
  return std::move(xml).finish();
}

std::string render_uploads(const UploadsView& view, const object::ObjectStore::UploadList& uploads) {
  const NameEncoder name{view.url_encoding};
  XmlWriter xml("ListMultipartUploadsResult");
  xml.element("Bucket", view.bucket);
  xml.element("KeyMarker", name(view.query.key_marker));
  xml.element("UploadIdMarker", view.query.upload_id_marker);
  if (uploads.truncated) {
    xml.element("NextKeyMarker", name(uploads.next_key_marker));
    xml.element("NextUploadIdMarker", uploads.next_upload_id_marker);
  }
  xml.element("Prefix", name(view.query.prefix));
  if (!view.query.delimiter.empty()) xml.element("Delimiter", name(view.query.delimiter));
  xml.element("MaxUploads", static_cast<uint64_t>(view.query.max_uploads));
  xml.element("IsTruncated", uploads.truncated);
  if (view.url_encoding) xml.element("EncodingType", "url");
  for (const auto& upload : uploads.uploads) {
    xml.open("Upload");
    xml.element("Key", name(upload.key));
    xml.element("UploadId", upload.upload_id);
    const std::string& owner = upload.owner.empty() ? view.owner : upload.owner;
    write_owner(xml, "Initiator", owner, view.names);
    write_owner(xml, "Owner", owner, view.names);
    xml.element("StorageClass", storage_class_name(upload.storage_class));
    xml.element("Initiated", http::format_iso8601_ms(upload.initiated_unix_ns));
    if (!upload.checksum_algorithm.empty()) xml.element("ChecksumAlgorithm", upload.checksum_algorithm);
    if (!upload.checksum_type.empty()) xml.element("ChecksumType", upload.checksum_type);
    xml.close();
  }
  write_prefixes(xml, uploads.common_prefixes, name);
  return std::move(xml).finish();
}

std::string render_delete(const std::vector<DeleteOutcome>& outcomes, bool quiet) {
  XmlWriter xml("DeleteResult");
  for (const auto& outcome : outcomes) {
    if (quiet && !outcome.error) continue;
    xml.open(outcome.error ? "Error" : "Deleted");
    xml.element("Key", outcome.key);
    if (!outcome.version_id.empty()) xml.element("VersionId", outcome.version_id);
    if (outcome.error) {
      xml.element("Code", outcome.error->name());
      xml.element("Message", outcome.error->message());
    } else if (outcome.marker) {
      xml.element("DeleteMarker", true);
      xml.element("DeleteMarkerVersionId", object::format_version(*outcome.marker));
    }
    xml.close();
  }
  return std::move(xml).finish();
}

}  // namespace cairn::s3
