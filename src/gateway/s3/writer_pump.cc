#include "gateway/s3/writer_pump.h"

#include "gateway/s3/chain_aligner.h"
#include "gateway/s3/upload_pump.h"

namespace cairn::s3 {

object::CallContext stream_context(const Call& call) { return call.requester.context(call.bucket_state.get()); }

Task<S3Result<void>> pump_payload(Payload& payload, object::Writer& writer) {
  UploadPump pump(payload, writer);
  co_return co_await pump.run();
}

Task<S3Result<Copied>> pump_object(http::Request& request, object::Reader& reader, object::Writer& writer,
                                   std::optional<ChecksumKind> kind) {
  ChainAligner aligner(request.pool(), request.hold_limits().copy_turns());
  Digest md5(DigestKind::md5);
  std::optional<ChecksumStream> checksum(kind);
  uint64_t size = 0;
  const auto hash = [&](std::span<const std::byte> bytes) {
    size += bytes.size();
    md5.update(bytes);
    if (checksum) checksum->update(bytes);
  };
  for (bool ended = false; !ended;) {
    CO_TRY(co_await aligner.wait_for_turn(request.cancel()));
    CO_TRY(auto piece, co_await reader.next());
    ended = piece.empty();
    piece.for_each(hash);
    CO_TRY(auto out,
           co_await (ended ? aligner.finish(request.cancel()) : aligner.push(std::move(piece), request.cancel())));
    if (out.empty()) continue;
    CO_TRY(co_await writer.write(std::move(out)));
  }
  Copied copied{hex_of(md5.finish()), std::nullopt};
  // The copy may replace its source, and its new ETag would hide that it was read wrongly.
  const object::ObjectInfo& source = reader.info();
  const bool has_md5 =
      source.attributes.link.kind == object::Link::Kind::none && source.etag.size() == copied.etag.size();
  if (has_md5 && size == source.size && source.etag != copied.etag)
    co_return S3Error(Code::InternalError, "The data of the copy source does not match its ETag.");
  if (kind) copied.checksum = object::Checksum{std::string(checksum_info(*kind).name), checksum->finish(), true};
  co_return copied;
}

}  // namespace cairn::s3
