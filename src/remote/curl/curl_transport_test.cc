#include "remote/curl/curl_transport.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <thread>

#include "base/fd.h"
#include "reactor/deadline.h"

namespace cairn::remote {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

// Accepts one connection on loopback, and plays its part of a dialogue.
class OneConnectionServer {
 public:
  struct Step {
    std::string await;  // the end of what the client sends
    std::string reply;
  };

  OneConnectionServer() {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    auto* const generic = reinterpret_cast<sockaddr*>(&address);
    ASSERT(::bind(listener_.get(), generic, size) == 0 && ::listen(listener_.get(), 8) == 0);
    ASSERT(::getsockname(listener_.get(), generic, &size) == 0);
    url_ = "http://127.0.0.1:" + std::to_string(ntohs(address.sin_port));
  }
  ~OneConnectionServer() { ::shutdown(listener_.get(), SHUT_RDWR); }

  const std::string& url() const { return url_; }
  void play(std::vector<Step> steps) {
    thread_ = std::jthread([this, all = std::move(steps)] { serve(all); });
  }
  std::vector<std::string> received() {
    thread_.join();
    return received_;
  }

 private:
  void serve(const std::vector<Step>& steps) {
    const Fd connection(::accept(listener_.get(), nullptr, nullptr));
    for (const Step& step : steps) {
      std::string& text = received_.emplace_back();
      while (!text.ends_with(step.await)) {
        char buffer[16384];
        const ssize_t size = ::recv(connection.get(), buffer, sizeof buffer, 0);
        if (size <= 0) return;
        text.append(buffer, size);
      }
      ::send(connection.get(), step.reply.data(), step.reply.size(), MSG_NOSIGNAL);
    }
  }

  Fd listener_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::string url_;
  std::vector<std::string> received_;
  std::jthread thread_;
};

class CurlTransfers : public ::testing::Test {
 protected:
  static constexpr const char* kEndOfHeaders = "\r\n\r\n";

  static std::string reply_with(const std::string& body) {
    return "HTTP/1.1 200 OK\r\nETag: e\r\nContent-Length: " + std::to_string(body.size()) + kEndOfHeaders + body;
  }
  Task<Result<HttpResponse>> send_within(Duration time) {
    CurlTransport transport(threads_, *reactor_, settings_);
    Deadline deadline(*reactor_, SystemClock().now() + time);
    co_return co_await transport.send(request_, deadline.token());
  }
  Result<HttpResponse> send(Duration time = seconds(60)) {
    return reactor_->run_task(&CurlTransfers::send_within, this, time);
  }

  OneConnectionServer server_;
  SeededRng rng_{1};
  cairn::Registry metrics_;
  std::unique_ptr<Reactor> reactor_ = Reactor::create({.rng = rng_, .registry = metrics_}).value();
  TransferThreads threads_;
  Settings settings_;
  HttpRequest request_{
      .method = "GET", .url = server_.url() + "/b/../k", .max_response_bytes = kMiB, .stall_timeout = seconds(3600)};
};

TEST_F(CurlTransfers, PacedTransfersAreWholeAndShareAConnection) {
  std::string data;
  while (data.size() < 300 * kKiB) data += std::to_string(data.size());
  server_.play(
      {{kEndOfHeaders, reply_with(data)}, {kEndOfHeaders, "HTTP/1.1 100 Continue\r\n\r\n"}, {"end", reply_with("")}});
  settings_.rate_limit_bytes_per_s = 3 * kMiB;
  EXPECT_TRUE(send().value().body == data);

  request_.method = "PUT";
  request_.headers = {{"x-empty", ""}};
  request_.body = Body(data);
  request_.body.append(std::string_view("end"));
  EXPECT_EQ(send().value().header("etag"), "e");
  const auto received = server_.received();
  EXPECT_THAT(received.at(1), StartsWith("PUT /b/../k HTTP/1.1\r\n"));
  EXPECT_THAT(received.at(1), HasSubstr("\r\nx-empty:"));
  EXPECT_TRUE(received.at(2) == data + "end");
}

TEST_F(CurlTransfers, TheRateLimitSpansClients) {
  settings_.rate_limit_bytes_per_s = 1000;
  threads_.limiter("").set_rate(1000);
  threads_.limiter("").reserve(kMiB, SystemClock().now());
  server_.play({{kEndOfHeaders, reply_with("x")}, {"never", ""}});
  EXPECT_EQ(send(milliseconds(50)).code(), Errc::cancelled);
}

TEST_F(CurlTransfers, ASilentServerEndsByCancellationOrStall) {
  EXPECT_EQ(send(milliseconds(10)).code(), Errc::cancelled);
  request_.stall_timeout = milliseconds(10);
  EXPECT_EQ(send().code(), Errc::timed_out);
}

TEST_F(CurlTransfers, ResponsesAreBounded) {
  server_.play({{kEndOfHeaders, reply_with("12345")}});
  request_.max_response_bytes = 4;
  EXPECT_EQ(send().code(), Errc::too_large);
}

TEST_F(CurlTransfers, ATruncatedResponseFails) {
  server_.play({{kEndOfHeaders, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n123"}});
  EXPECT_EQ(send().code(), Errc::closed);
}

TEST_F(CurlTransfers, AProxyGetsTheWholeUrl) {
  server_.play({{kEndOfHeaders, reply_with("")}});
  settings_.proxy = server_.url();
  ASSERT_TRUE(send());
  EXPECT_THAT(server_.received().at(0), StartsWith("GET " + server_.url()));
}

TEST(RemoteRateLimiter, SpacesReservationsAndSavesLittle) {
  RateLimiter limiter;
  const Time now = Time{} + seconds(100);
  limiter.set_rate(1000);
  EXPECT_EQ(limiter.reserve(1050, now), now);
  EXPECT_EQ(limiter.reserve(2000, now), now + seconds(1));
  EXPECT_EQ(limiter.reserve(1, now), now + seconds(3));
  limiter.set_rate(0);
  EXPECT_EQ(limiter.reserve(kMiB, now), now);
}

}  // namespace
}  // namespace cairn::remote
