// Transfer: one HTTP exchange on a libcurl handle. It lives in the frame of the coroutine that waits for it.
//
// Invariant: from its submission until it calls `done`, only its transfer thread uses it, except for cancel().
#pragma once

#include <curl/curl.h>

#include <array>
#include <atomic>
#include <functional>
#include <optional>

#include "remote/curl/rate_limiter.h"
#include "remote/http/transport.h"

namespace cairn::remote {

class Transfer {
 public:
  Transfer(const Settings& settings, RateLimiter& limiter, const HttpRequest& request, std::function<void()> done)
      : settings_(settings), limiter_(limiter), request_(request), done_(std::move(done)) {}

  void cancel() { cancelled_ = true; }
  // After `done`.
  Result<HttpResponse> take_result();

  // The rest is for the transfer thread.
  void start(CURLM* multi);
  // Resumes a paused transfer, and ends one that has stalled or is cancelled. Returns when to call it again.
  Time tick(Time now);
  // libcurl has ended the transfer of `handle`.
  static void on_end(CURL* handle, CURLcode code);
  bool has_ended() const { return ended_; }
  // Frees the handle and calls `done`, after which the transfer may be gone.
  void release(CURLM* multi);

 private:
  template <typename T>
  void set(CURLoption option, T value);
  void set_connection_options();
  void set_request_options();
  void add_header(const std::string& line);
  void end(CURLcode code);
  void fail(Error error);
  // False: the rate limit pauses the transfer.
  bool admit(size_t bytes);

  static size_t on_read(char* buffer, size_t, size_t capacity, void* transfer);
  static int on_seek(void* transfer, curl_off_t offset, int origin);
  static size_t on_header(char* data, size_t, size_t size, void* transfer);
  static size_t on_write(char* data, size_t, size_t size, void* transfer);

  const Settings& settings_;
  RateLimiter& limiter_;
  const HttpRequest& request_;
  std::function<void()> done_;
  std::atomic<bool> cancelled_ = false;

  CURL* handle_ = nullptr;
  curl_slist* header_list_ = nullptr;
  std::array<char, CURL_ERROR_SIZE> error_text_{};
  size_t piece_index_ = 0;  // of the request's body
  size_t piece_offset_ = 0;
  size_t reserved_bytes_ = 0;  // with the limiter, and not moved yet
  std::optional<Time> paused_until_;
  Time last_progress_;

  size_t header_bytes_ = 0;
  HttpResponse response_;
  std::optional<Error> error_;
  bool ended_ = false;
};

}  // namespace cairn::remote
