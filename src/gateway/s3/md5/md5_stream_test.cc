#include "gateway/s3/md5/md5_stream.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "base/digest.h"
#include "base/rng.h"
#include "reactor/testing/test_loop.h"

namespace cairn::s3 {
namespace {

std::vector<std::byte> random_content(Rng& rng, size_t size) {
  std::vector<std::byte> bytes(size);
  rng.fill(bytes);
  return bytes;
}

std::string md5_by_openssl(std::span<const std::byte> bytes) {
  Digest digest(DigestKind::md5);
  digest.update(bytes);
  return hex_of(digest.finish());
}

Task<void> hash_in_pieces(Md5Batch* batch, Rng* rng, std::span<const std::byte> bytes, std::string* digest) {
  Md5Stream stream;
  while (!bytes.empty()) {
    const size_t piece = std::min<size_t>(bytes.size(), rng->below(rng->below(2) == 0 ? 70 : 3000));
    co_await stream.update(*batch, bytes.first(piece));
    bytes = bytes.subspan(piece);
  }
  *digest = hex_of(stream.finish());
}

TEST(Md5Stream, EveryLengthOfPaddingAgreesWithOpenSsl) {
  SeededRng rng(1);
  for (size_t size = 0; size <= 3 * kMd5Block; ++size) {
    const auto content = random_content(rng, size);
    const size_t cut = rng.below(size + 1);
    Md5Stream stream;
    stream.update(std::span(content).first(cut));
    stream.update(std::span(content).subspan(cut));
    EXPECT_EQ(hex_of(stream.finish()), md5_by_openssl(content)) << size;
  }
}

TEST(Md5Stream, StreamsOfABatchAgreeWithOpenSsl) {
  SeededRng rng(2);
  for (const auto instructions : {Md5Instructions::baseline, Md5Instructions::avx2, Md5Instructions::avx512}) {
    if (instructions > best_md5_instructions()) break;
    for (size_t count = 1; count <= (2 * kMd5Lanes) + 1; ++count) {
      TestLoop loop;
      Md5Batch batch(loop, instructions);
      std::vector<std::vector<std::byte>> contents(count);
      std::vector<std::string> digests(count);
      Scope scope(loop);
      for (size_t i = 0; i < count; ++i) {
        contents[i] = random_content(rng, rng.below(20'000));
        scope.spawn(&hash_in_pieces, &batch, &rng, std::span<const std::byte>(contents[i]), &digests[i]);
      }
      loop.run_until_idle();
      for (size_t i = 0; i < count; ++i) EXPECT_EQ(digests[i], md5_by_openssl(contents[i])) << i << " of " << count;
    }
  }
}

}  // namespace
}  // namespace cairn::s3
