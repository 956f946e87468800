#include "remote/http/http_client.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "reactor/testing/test_loop.h"

namespace cairn::remote {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

struct Script {
  std::deque<Result<HttpResponse>> responses;  // the last one repeats
  std::vector<HttpRequest> requests;
  std::string last_body;
};

class ScriptedTransport final : public Transport {
 public:
  explicit ScriptedTransport(Script& script) : script_(script) {}
  Task<Result<HttpResponse>> send(const HttpRequest& request, CancelToken) override {
    script_.requests.push_back(request);
    script_.last_body.clear();
    for (const std::string_view piece : request.body.pieces()) script_.last_body += piece;
    auto response = script_.responses.front();
    if (script_.responses.size() > 1) script_.responses.pop_front();
    co_return response;
  }
  Task<Result<void>> compute(std::function<void()> work) override {
    work();
    co_return Result<void>{};
  }

 private:
  Script& script_;
};

HttpResponse s3_error(int status, const std::string& code, const std::string& more = "") {
  return {status, {}, "<Error><Code>" + code + "</Code>" + more + "</Error>"};
}

HttpResponse xml(std::string body) { return {200, {}, std::move(body)}; }

class HttpClient : public ::testing::Test, private WallClock {
 protected:
  static constexpr int64_t kNowS = 1'369'353'600;
  static constexpr const char* kNowText = "Fri, 24 May 2013 00:00:00 GMT";

  int64_t unix_ns() const override { return seconds(kNowS).ns; }
  void respond(std::deque<Result<HttpResponse>> responses) { script_ = {std::move(responses), {}, {}}; }
  template <typename Method, typename... Arguments>
  auto call(Method method, Arguments... arguments) {
    const auto client =
        make_http_client(Requester({loop_, *this, traits_}, settings_, std::make_unique<ScriptedTransport>(script_)));
    return loop_.run(method, client.get(), arguments..., CancelToken(cancel_));
  }
  Result<WriteResult> put(const char* key = "k", PutOptions options = {}) {
    return call(&S3Client::put, key, Body(body_), std::move(options));
  }
  std::string sent(const std::string& header) { return script_.requests.back().headers[header]; }
  std::string url() const { return script_.requests.back().url; }

  TestLoop loop_;
  CancelSource cancel_;
  Script script_;
  ServerTraits traits_;
  Settings settings_{.name = "r", .url = "http://s3.invalid/b/p", .access_key = "access", .secret_key = "secret"};
  std::string body_ = "123456789";
  const HttpResponse stored_{200, {{"etag", "\"e\""}, {"x-amz-version-id", "v"}}};
};

TEST_F(HttpClient, AdoptsVirtualHostsIfTheServerDemandsThem) {
  respond({s3_error(403, "SecondLevelDomainForbidden"), stored_});
  ASSERT_TRUE(put());
  EXPECT_EQ(url(), "http://b.s3.invalid/p/k");
  EXPECT_EQ(sent("host"), "b.s3.invalid");
}

TEST_F(HttpClient, SignsAsBotocoreDoes) {
  respond({Error(Errc::closed), stored_});
  const PutOptions options{.headers = {{"X-Amz-Meta-A", " x  y "}},
                           .tags = {{"t", "a b"}},
                           .retention = Retention{LockMode::compliance, kNowS + 3723}};
  EXPECT_EQ(put("a b/../+", options).value().version_id, "v");
  EXPECT_EQ(url(), "http://s3.invalid/b/p/a%20b/../%2B");
  EXPECT_EQ(sent("x-amz-object-lock-retain-until-date"), "2013-05-24T01:02:03Z");
  EXPECT_THAT(sent("authorization"), EndsWith("290f038cc3e58d0f3ef25a63565a27b2724b16313da1140401eedd89724175c9"));
}

TEST_F(HttpClient, AnUnreadableLegalHoldIsNotAnAbsentOne) {
  respond({xml("<LegalHold><Status>ON</Status></LegalHold>"), s3_error(400, "NoSuchObjectLockConfiguration"),
           s3_error(403, "AccessDenied")});
  const auto held = [&] { return call(&S3Client::get_legal_hold, std::string("k"), std::string("v")); };
  EXPECT_TRUE(held().value());
  EXPECT_FALSE(held().value());
  EXPECT_EQ(held().code(), Errc::permission_denied);
}

TEST_F(HttpClient, AListingHasTheArrivalOfAReplica) {
  respond(
      {xml("<ListVersionsResult><IsTruncated>false</IsTruncated><DeleteMarker><Key>p/k</Key>"
           "<CairnReceived>2013-05-24T00:00:00.000Z</CairnReceived>"
           "<LastModified>2001-01-01T00:00:00.000Z</LastModified></DeleteMarker></ListVersionsResult>")});
  EXPECT_EQ(call(&S3Client::list_versions, ListOptions()).value().entries.at(0).received_unix_s, kNowS);
}

TEST_F(HttpClient, ErrorsNameTheirCauseAndOnlyTransientOnesAreRetried) {
  const struct {
    Result<HttpResponse> response;
    Errc errc;
    const char* text;
    size_t attempts;
  } cases[] = {
      {s3_error(404, "NoSuchBucket"), Errc::unavailable, "bucket does not exist", 1},
      {s3_error(403, "SignatureDoesNotMatch"), Errc::unauthenticated, "secret key", 1},
      {s3_error(403, "RequestTimeTooSkewed"), Errc::unauthenticated, "NTP", 1},
      {s3_error(403, "AccessDenied"), Errc::permission_denied, "permissions", 1},
      {s3_error(403, "AccessDenied", "<Message>Object quota is reached</Message>"), Errc::no_space, "full", 1},
      {s3_error(403, "AccessDenied", "<Message>storage cap exceeded</Message>"), Errc::no_space, "full", 1},
      {s3_error(403, "AccessDenied", "<Message>(Class B) cap exceeded</Message>"), Errc::unavailable, "downloads", 1},
      {s3_error(507, "XMinioStorageFull"), Errc::no_space, "full", 1},
      {s3_error(400, "InvalidRequest", "<Message>WORM protected</Message>"), Errc::permission_denied, "lock", 1},
      {s3_error(400, "KMS.DisabledException"), Errc::permission_denied, "KMS.DisabledException", 1},
      {s3_error(301, "PermanentRedirect"), Errc::unavailable, "region", 1},
      {s3_error(503, "SlowDown"), Errc::unavailable, "busy", 5},
      {s3_error(200, "InternalError"), Errc::unavailable, "failing", 5},
      {HttpResponse{404, {}, "<html/>"}, Errc::protocol_error, "not from an S3 server", 1},
      {HttpResponse{200, {}, "<html/>"}, Errc::protocol_error, "no ETag", 1},
      {Error(Errc::timed_out, "stalled"), Errc::unavailable, "remote 'r': PUT b/p/k: stalled", 2},
  };
  for (const auto& expected : cases) {
    respond({expected.response});
    const auto result = put();
    ASSERT_EQ(result.code(), expected.errc) << expected.text;
    EXPECT_THAT(result.error().message(), HasSubstr(expected.text));
    EXPECT_EQ(script_.requests.size(), expected.attempts) << expected.text;
  }
}

TEST_F(HttpClient, AWebPageConfirmsNoChange) {
  const std::pair<std::string, std::string> html{"content-type", "text/html; charset=UTF-8"};
  for (HttpResponse page : {HttpResponse{200, {}, "<html/>"}, HttpResponse{200, {html}, ""},
                            HttpResponse{200, {{"x-amz-cf-id", "1"}}, "ok"},
                            HttpResponse{200, {html, {"x-amz-request-id", "1"}}, "<html/>"}}) {
    page.headers.emplace("etag", "\"page\"");
    respond({page});
    EXPECT_EQ(put().code(), Errc::protocol_error);
    EXPECT_EQ(call(&S3Client::remove, "k", DeleteOptions{}).code(), Errc::protocol_error);
    EXPECT_EQ(call(&S3Client::put_legal_hold, "k", "", true).code(), Errc::protocol_error);
  }
  respond({HttpResponse{200, {html, {"x-amz-request-id", "1"}}, ""}});
  EXPECT_TRUE(call(&S3Client::put_legal_hold, "k", "", true));
  respond({HttpResponse{200, {{"x-amz-request-id", "1"}}, "<?xml version=\"1.0\"?>"}});
  EXPECT_TRUE(call(&S3Client::put_legal_hold, "k", "", true));
}

TEST_F(HttpClient, AWebPageIsNoObject) {
  HttpResponse page{200, {{"content-length", "2"}, {"last-modified", "Fri, 24 May 2013 00:00:00 GMT"}}, "ok"};
  respond({page});
  EXPECT_TRUE(call(&S3Client::get, "k", GetOptions{}));
  EXPECT_EQ(call(&S3Client::head, "k", GetOptions{.version_id = "1"}).code(), Errc::protocol_error);
  page.headers.emplace("content-type", "text/html");
  respond({page});
  EXPECT_EQ(call(&S3Client::get, "k", GetOptions{}).code(), Errc::protocol_error);
  page.headers.emplace("x-amz-version-id", "1");
  respond({page});
  EXPECT_TRUE(call(&S3Client::get, "k", GetOptions{}));
}

TEST_F(HttpClient, InvalidAndCancelledRequestsAreNotSent) {
  respond({stored_});
  EXPECT_EQ(call(&S3Client::remove, "", DeleteOptions{}).code(), Errc::invalid_argument);
  EXPECT_EQ(put("k", {.headers = {{"x-amz-meta-a", "two\r\nlines"}}}).code(), Errc::invalid_argument);
  cancel_.cancel();
  EXPECT_EQ(put().code(), Errc::cancelled);
  EXPECT_TRUE(script_.requests.empty());
}

TEST_F(HttpClient, MinioGetsNoKeyThatItWouldRename) {
  settings_.url = "http://s3.invalid/b";
  respond({s3_error(400, "XMinioInvalidObjectName"), stored_});
  EXPECT_EQ(put("/k").code(), Errc::invalid_argument);
  respond({s3_error(404, "NoSuchKey"), stored_});
  EXPECT_TRUE(put("/k"));
}

TEST_F(HttpClient, MiniosListingContinuesInTheMarkersFolderAndThenAboveIt) {
  respond({xml("<ListVersionsResult><IsTruncated>false</IsTruncated></ListVersionsResult>")});
  const std::string cursor = std::string("null") + '\0' + "p/a/b/k[minio_cache:v2,id:1,p:0,s:0]";
  EXPECT_EQ(call(&S3Client::list_versions, ListOptions{.cursor = cursor}).value().cursor, "");
  const std::vector<std::string> prefixes{"p%2Fa%2Fb%2F", "p%2Fa%2Fb0", "p%2Fa%2F", "p%2Fa0", "p%2F"};
  ASSERT_EQ(script_.requests.size(), prefixes.size());
  for (size_t i = 0; i < prefixes.size(); ++i) {
    EXPECT_THAT(script_.requests[i].url, HasSubstr("prefix=" + prefixes[i] + "&"));
  }
  EXPECT_THAT(url(), HasSubstr("key-marker=p%2Fa0%5Bminio_cache%3Av2%5D&"));
}

TEST_F(HttpClient, AFullPageOfMinioCountsOnlyIfAllItsPoolsCanBeListed) {
  const HttpResponse full = xml(
      "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>cC9hL2tbbWluaW9fY2FjaGU6djIscmV0dXJuOl0="
      "</NextContinuationToken><Contents><Key>p/a/k</Key><Size>1</Size>"
      "<LastModified>2013-05-24T00:00:00Z</LastModified></Contents></ListBucketResult>");
  const HttpResponse empty = xml("<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>");
  const auto list = [&] { return call(&S3Client::list, ListOptions{.prefix = "a/k"}).code(); };
  respond({full, s3_error(500, "InternalError"), empty});
  EXPECT_EQ(list(), Errc::unavailable);
  EXPECT_THAT(url(), HasSubstr("prefix=p%2Fa%2Fcairn-probe"));
  respond({empty, full, empty});
  EXPECT_EQ(list(), Errc::ok);
  EXPECT_EQ(script_.requests.size(), 3U);
  respond({full, s3_error(403, "AccessDenied")});
  EXPECT_EQ(list(), Errc::ok);
  EXPECT_EQ(script_.requests.size(), 2U);
}

TEST_F(HttpClient, VersioningWithExcludedPrefixesIsNotEnabled) {
  respond(
      {xml("<VersioningConfiguration><Status>Enabled</Status><ExcludedPrefixes><Prefix>tmp/</Prefix>"
           "</ExcludedPrefixes></VersioningConfiguration>")});
  EXPECT_EQ(call(&S3Client::versioning).value(), Versioning::suspended);
}

TEST_F(HttpClient, LearnsTheRegionUnlessOneIsSet) {
  const HttpResponse refusal = s3_error(400, "AuthorizationHeaderMalformed", "<Region>garage</Region>");
  respond({refusal, stored_});
  EXPECT_TRUE(put());
  EXPECT_THAT(sent("authorization"), HasSubstr("/garage/s3/"));
  settings_.region = "eu";
  respond({refusal});
  EXPECT_THAT(put().error().message(), HasSubstr("its region is garage"));
}

TEST_F(HttpClient, DropsMd5OnlyForAServerThatEchoesTheCrc) {
  respond({HttpResponse{200, {{"etag", "e"}, {"x-amz-checksum-crc32c", "4waSgw=="}}}});
  ASSERT_TRUE(put("k", {.authenticated = true}));
  EXPECT_EQ(sent("x-amz-checksum-crc32c"), "4waSgw==");
  EXPECT_NE(sent("content-md5"), "");
  body_.resize(8192);
  ASSERT_TRUE(put("k", {.authenticated = true}));
  EXPECT_EQ(sent("content-md5"), "");
  ASSERT_TRUE(put());
  EXPECT_NE(sent("content-md5"), "");

  for (const HttpResponse& first : {stored_, s3_error(400, "InvalidArgument"), s3_error(501, "NotImplemented")}) {
    traits_ = {};
    respond({first, stored_});
    ASSERT_TRUE(put("k", {.authenticated = true}));
    ASSERT_TRUE(put("k", {.authenticated = true}));
    EXPECT_EQ(sent("x-amz-checksum-crc32c"), "");
    EXPECT_NE(sent("content-md5"), "");
  }
}

TEST_F(HttpClient, HeadTellsAMissingKeyFromAMissingBucket) {
  respond({HttpResponse{404}, s3_error(404, "NoSuchKey")});
  EXPECT_EQ(call(&S3Client::head, "k", GetOptions{}).code(), Errc::not_found);
  respond({HttpResponse{404}, s3_error(404, "NoSuchBucket")});
  EXPECT_EQ(call(&S3Client::head, "k", GetOptions{}).code(), Errc::unavailable);
}

TEST_F(HttpClient, GetAcceptsOnlyTheRequestedRange) {
  const auto get = [&](int status, const char* range) {
    respond({HttpResponse{
        status, {{"content-range", range}, {"content-length", "8"}, {"last-modified", kNowText}}, "<Error/>"}});
    return call(&S3Client::get, "k", GetOptions{.offset = 2, .length = 10});
  };
  const GetResult result = get(206, "bytes 2-9/10").value();
  EXPECT_EQ(sent("range"), "bytes=2-11");
  EXPECT_EQ(result.body, "<Error/>");
  EXPECT_EQ(result.info.size, 10U);
  EXPECT_EQ(result.info.modified_unix_s, kNowS);
  EXPECT_EQ(get(206, "bytes 0-7/10").code(), Errc::protocol_error);
  EXPECT_EQ(get(206, "bytes 2-9/99").code(), Errc::protocol_error);
  EXPECT_EQ(get(200, "").code(), Errc::protocol_error);
}

TEST_F(HttpClient, ListsVersionsWithEncodedKeys) {
  respond({xml(R"(<ListVersionsResult><IsTruncated>true</IsTruncated><EncodingType>url</EncodingType>
      <NextKeyMarker>p/a+%2B</NextKeyMarker><NextVersionIdMarker>1</NextVersionIdMarker>
      <Version><Key>p/a+%2B</Key><VersionId>1</VersionId><IsLatest>false</IsLatest><Size>3</Size>
        <LastModified>2013-05-24T00:00:00.123Z</LastModified></Version>
      <DeleteMarker><Key>p/a+%2B</Key><VersionId>2</VersionId><IsLatest>true</IsLatest>
        <LastModified>2013-05-24T00:00:01Z</LastModified></DeleteMarker></ListVersionsResult>)")});
  const ListPage page = call(&S3Client::list_versions, ListOptions{}).value();
  ASSERT_EQ(page.entries.size(), 2U);
  EXPECT_TRUE(page.entries[0].is_delete_marker);
  EXPECT_EQ(page.entries[1].key, "a +");
  EXPECT_EQ(page.entries[1].modified_unix_s, kNowS);
  // The same page again would make the caller loop forever.
  EXPECT_EQ(call(&S3Client::list_versions, ListOptions{.cursor = page.cursor}).code(), Errc::protocol_error);
  EXPECT_THAT(url(), EndsWith("key-marker=p%2Fa%20%2B&max-keys=1000&prefix=p%2F&version-id-marker=1&versions="));
}

TEST_F(HttpClient, GroupedDeleteMarkersAreMergedByTime) {
  // A digit is an entry's id and its tenth of a second. Even ones are markers.
  for (const auto& [listed, expected] : {std::pair{"42531", "54321"}, {"53142", "54321"}, {"1234", "1234"}}) {
    std::string body = "<ListVersionsResult><IsTruncated>false</IsTruncated>";
    for (const char id : std::string_view(listed)) {
      body += fmt::format(
          "<{0}><Key>p/k</Key><VersionId>{1}</VersionId><Size>1</Size>"
          "<LastModified>2013-05-24T00:00:00.{1}00Z</LastModified></{0}>",
          id % 2 == 0 ? "DeleteMarker" : "Version", id);
    }
    respond({xml(body + "</ListVersionsResult>")});
    const ListPage page = call(&S3Client::list_versions, ListOptions{}).value();
    std::string order;
    for (const ListEntry& entry : page.entries) order += entry.version_id;
    EXPECT_EQ(order, expected);
  }
}

TEST_F(HttpClient, ADoubtfulListingIsNeverComplete) {
  for (const char* body : {"", "<html/>", "<ListBucketResult/>", "<ListBucketResult><IsTruncated>false</IsTruncated>",
                           "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"}) {
    respond({xml(body)});
    EXPECT_EQ(call(&S3Client::list, ListOptions{}).code(), Errc::protocol_error) << body;
  }
}

TEST_F(HttpClient, AnUploadIsCompleteOnlyWithItsResult) {
  const auto complete = [&](const char* body) {
    respond({xml(body)});
    return call(&S3Client::complete_upload, Upload{"k", "u"}, std::vector<std::string>{"<"}, Headers{});
  };
  EXPECT_EQ(complete("  ").code(), Errc::protocol_error);
  EXPECT_EQ(complete(" <?xml version=\"1.0\"?> <Error><Code>InvalidPart</Code></Error>").code(),
            Errc::invalid_argument);
  EXPECT_EQ(complete("<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>").value().etag,
            "e");
  EXPECT_THAT(script_.last_body, HasSubstr("<Part><PartNumber>1</PartNumber><ETag>&#60;</ETag></Part>"));
}

TEST_F(HttpClient, ObjectLockIsOffOnlyIfTheServerSaysSo) {
  respond({s3_error(404, "ObjectLockConfigurationNotFoundError"), HttpResponse{501}, s3_error(403, "AccessDenied"),
           xml(R"(<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>
               <Mode>COMPLIANCE</Mode><Years>2</Years></DefaultRetention></Rule></ObjectLockConfiguration>)")});
  EXPECT_FALSE(call(&S3Client::lock_configuration).value().enabled);
  EXPECT_FALSE(call(&S3Client::lock_configuration).value().enabled);
  EXPECT_EQ(call(&S3Client::lock_configuration).code(), Errc::permission_denied);
  EXPECT_EQ(call(&S3Client::lock_configuration).value().default_days, 730U);
}

}  // namespace
}  // namespace cairn::remote
