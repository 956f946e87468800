#include "remote/curl/transfer.h"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>

#include "base/decimal.h"
#include "base/printable.h"
#include "remote/http/responses.h"

namespace cairn::remote {
namespace {

constexpr long kConnectTimeoutS = 10;
constexpr long kCurlBufferBytes = 256 * kKiB;
constexpr size_t kMaxHeaderBytes = 128 * kKiB;
constexpr size_t kMaxErrorBodyBytes = 64 * kKiB;
// From this size on, an upload waits for "100 Continue". A server that refuses it midway would reset the connection,
// and its reason would be lost.
constexpr size_t kExpectContinueBytes = 256 * kKiB;

Error curl_failure(CURLcode code, std::string_view details) {
  const auto error = [&](Errc errc, std::string_view cause, std::string_view cure) {
    return Error(errc, fmt::format("{} ({}); {}", cause, printable(details), cure));
  };
  switch (code) {
    case CURLE_PEER_FAILED_VERIFICATION:
      return error(Errc::unavailable, "the server's TLS certificate is not trusted",
                   "check its host name and dates, or give the remote its CA certificate");
    case CURLE_SSL_CACERT_BADFILE:
      return error(Errc::unavailable, "can't load the CA certificates",
                   "correct the remote's CA certificate, or install the package ca-certificates");
    case CURLE_SSL_CONNECT_ERROR:
      return error(Errc::closed, "the TLS handshake failed", "check that the port serves HTTPS");
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_RESOLVE_PROXY:
    case CURLE_COULDNT_CONNECT:
    case CURLE_OPERATION_TIMEDOUT:
      return error(code == CURLE_OPERATION_TIMEDOUT ? Errc::timed_out : Errc::closed, "the server is unreachable",
                   "check that it runs, and the remote's URL and proxy");
    default:
      return error(Errc::closed, "the connection failed", "check the server, the network and the remote's URL");
  }
}

// libcurl allocates both buffers for each transfer, however little it moves.
long buffer_bytes_for(uint64_t body_bytes) {
  return static_cast<long>(std::clamp<uint64_t>(body_bytes, CURL_MAX_WRITE_SIZE, kCurlBufferBytes));
}

}  // namespace

template <typename T>
void Transfer::set(CURLoption option, T value) {
  if (const CURLcode code = curl_easy_setopt(handle_, option, value); code != CURLE_OK) end(code);
}

void Transfer::start(CURLM* multi) {
  last_progress_ = SystemClock().now();
  handle_ = curl_easy_init();
  if (handle_ == nullptr) return end(CURLE_FAILED_INIT);
  set_connection_options();
  set_request_options();
  if (!ended_ && curl_multi_add_handle(multi, handle_) != CURLM_OK) end(CURLE_FAILED_INIT);
}

void Transfer::set_connection_options() {
  set(CURLOPT_PRIVATE, this);
  set(CURLOPT_ERRORBUFFER, error_text_.data());
  set(CURLOPT_PROTOCOLS_STR, "http,https");
  // With HTTP/2, libcurl would buffer what arrives for a paused transfer.
  set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  set(CURLOPT_NOSIGNAL, 1L);
  // Otherwise the end of a transfer waits for a hung name lookup, and with it all other transfers.
  set(CURLOPT_QUICK_EXIT, 1L);
  set(CURLOPT_CONNECTTIMEOUT, kConnectTimeoutS);
  set(CURLOPT_BUFFERSIZE, buffer_bytes_for(request_.method == "GET" ? request_.max_response_bytes : 0));
  set(CURLOPT_UPLOAD_BUFFERSIZE, buffer_bytes_for(request_.body.size()));
  // Even when empty, these two override the environment.
  set(CURLOPT_PROXY, settings_.proxy.c_str());
  set(CURLOPT_NOPROXY, "");
  set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
  if (std::string pem = settings_.ca_certificate; !pem.empty()) {
    curl_blob blob{pem.data(), pem.size(), CURL_BLOB_COPY};
    set(CURLOPT_CAINFO_BLOB, &blob);
    set<const char*>(CURLOPT_CAPATH, nullptr);
  }
}

void Transfer::set_request_options() {
  set(CURLOPT_URL, request_.url.c_str());
  set(CURLOPT_PATH_AS_IS, 1L);  // keys may contain "/../"
  set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
  set(CURLOPT_USERAGENT, "cairn");
  if (request_.method == "HEAD") set(CURLOPT_NOBODY, 1L);
  if (request_.has_body()) {
    set(CURLOPT_UPLOAD, 1L);
    set(CURLOPT_INFILESIZE_LARGE, static_cast<curl_off_t>(request_.body.size()));
    set(CURLOPT_READFUNCTION, &on_read);
    set(CURLOPT_READDATA, this);
    set(CURLOPT_SEEKFUNCTION, &on_seek);
    set(CURLOPT_SEEKDATA, this);
  }
  set(CURLOPT_HEADERFUNCTION, &on_header);
  set(CURLOPT_HEADERDATA, this);
  set(CURLOPT_WRITEFUNCTION, &on_write);
  set(CURLOPT_WRITEDATA, this);

  // For libcurl, "name:" removes a header, and "name;" is an empty one.
  add_header(request_.body.size() >= kExpectContinueBytes ? "Expect: 100-continue" : "Expect:");
  for (const auto& [name, value] : request_.headers) {
    add_header(fmt::format("{}{}{}", name, value.empty() ? ";" : ": ", value));
  }
  set(CURLOPT_HTTPHEADER, header_list_);
}

void Transfer::add_header(const std::string& line) {
  curl_slist* const list = curl_slist_append(header_list_, line.c_str());
  if (list == nullptr) return end(CURLE_OUT_OF_MEMORY);
  header_list_ = list;
}

Time Transfer::tick(Time now) {
  if (cancelled_) fail(Error(Errc::cancelled));
  if (!ended_ && paused_until_ && *paused_until_ <= now) {
    // Resuming may run on_write(), which may pause again.
    paused_until_.reset();
    last_progress_ = now;
    if (const CURLcode code = curl_easy_pause(handle_, CURLPAUSE_CONT); code != CURLE_OK) end(code);
  }
  if (paused_until_) return *paused_until_;
  const Time stalls_at = last_progress_ + request_.stall_timeout;
  if (stalls_at <= now) {
    fail(Error(Errc::timed_out, fmt::format("the transfer has stalled for {} s; check the server and the network",
                                            request_.stall_timeout.seconds())));
  }
  return stalls_at;
}

void Transfer::on_end(CURL* handle, CURLcode code) {
  char* transfer = nullptr;
  curl_easy_getinfo(handle, CURLINFO_PRIVATE, &transfer);
  reinterpret_cast<Transfer*>(transfer)->end(code);
}

void Transfer::end(CURLcode code) {
  if (code != CURLE_OK)
    fail(curl_failure(code, error_text_[0] != '\0' ? error_text_.data() : curl_easy_strerror(code)));
  ended_ = true;
}

void Transfer::fail(Error error) {
  if (!std::exchange(ended_, true)) error_ = std::move(error);
}

void Transfer::release(CURLM* multi) {
  if (handle_ != nullptr) curl_multi_remove_handle(multi, handle_);
  curl_easy_cleanup(handle_);
  curl_slist_free_all(header_list_);
  const auto done = std::move(done_);
  done();
}

Result<HttpResponse> Transfer::take_result() {
  if (error_) return *error_;
  return std::move(response_);
}

bool Transfer::admit(size_t bytes) {
  if (bytes > reserved_bytes_) {
    const Time start = limiter_.reserve(bytes - reserved_bytes_, last_progress_);
    reserved_bytes_ = bytes;
    if (start > last_progress_) {
      paused_until_ = start;
      return false;
    }
  }
  reserved_bytes_ -= bytes;
  return true;
}

size_t Transfer::on_read(char* buffer, size_t, size_t capacity, void* transfer) {
  auto& self = *static_cast<Transfer*>(transfer);
  self.last_progress_ = SystemClock().now();
  const auto& pieces = self.request_.body.pieces();
  if (self.piece_index_ == pieces.size()) return 0;
  const std::string_view rest = pieces[self.piece_index_].substr(self.piece_offset_);
  const size_t size = std::min({capacity, rest.size(), self.limiter_.piece_bytes()});
  if (!self.admit(size)) return CURL_READFUNC_PAUSE;
  self.piece_offset_ += rest.copy(buffer, size);
  if (size == rest.size()) {
    ++self.piece_index_;
    self.piece_offset_ = 0;
  }
  return size;
}

// libcurl starts over if a reused connection turns out to be closed.
int Transfer::on_seek(void* transfer, curl_off_t offset, int origin) {
  if (offset != 0 || origin != SEEK_SET) return CURL_SEEKFUNC_FAIL;
  auto& self = *static_cast<Transfer*>(transfer);
  self.piece_index_ = 0;
  self.piece_offset_ = 0;
  return CURL_SEEKFUNC_OK;
}

size_t Transfer::on_header(char* data, size_t, size_t size, void* transfer) {
  auto& self = *static_cast<Transfer*>(transfer);
  self.last_progress_ = SystemClock().now();
  self.header_bytes_ += size;
  if (self.header_bytes_ > kMaxHeaderBytes) {
    self.fail(Error(Errc::too_large, "the response's headers are larger than 128 KiB"));
    return 0;
  }
  parse_header_line({data, size}, self.response_);
  return size;
}

size_t Transfer::on_write(char* data, size_t, size_t size, void* transfer) {
  auto& self = *static_cast<Transfer*>(transfer);
  self.last_progress_ = SystemClock().now();
  HttpResponse& response = self.response_;
  const uint64_t limit = response.ok() ? self.request_.max_response_bytes : kMaxErrorBodyBytes;
  if (size > limit - response.body.size()) {
    if (response.ok()) self.fail(Error(Errc::too_large, fmt::format("the response is larger than {} bytes", limit)));
    self.ended_ = true;  // An error's status is still of use.
    return 0;
  }
  if (!self.request_.has_body() && !self.admit(size)) return CURL_WRITEFUNC_PAUSE;
  if (response.body.empty()) {
    response.body.reserve(std::min(limit, parse_decimal(response.header("content-length")).value_or(0)));
  }
  response.body.append(data, size);
  return size;
}

}  // namespace cairn::remote
