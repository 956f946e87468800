// Call: one Swift request on its way through the gateway. Operations take a Call& and either respond or return a
// Failure.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/http/request.h"
#include "gateway/http/response.h"
#include "gateway/objects/request_facts.h"
#include "gateway/objects/requester.h"
#include "gateway/s3/error.h"
#include "gateway/s3/md5/md5_stream.h"
#include "gateway/s3/uri.h"

namespace cairn::swift {

inline constexpr std::string_view kAccountPrefix = "AUTH_";

struct Failure {
  int status;
  std::string message{};  // empty: the status's phrase
  std::string_view type = "text/plain; charset=utf-8";

  std::string status_line() const;  // "404 Not Found"
};

// What an error of the object store means to a Swift client. For a refusal of access, see Call::failure().
Failure failure_of(const Error& error);

template <typename T>
class [[nodiscard]] Outcome : public std::expected<T, Failure> {
 public:
  using std::expected<T, Failure>::expected;
  // NOLINTNEXTLINE(google-explicit-constructor): `return Failure{...}` must read like that
  Outcome(Failure failure) : std::expected<T, Failure>(std::unexpected(std::move(failure))) {}
  // NOLINTNEXTLINE(google-explicit-constructor): lets TRY pass on the error of a cairn::Result
  Outcome(const Error& error) : Outcome(failure_of(error)) {}
};
using Answer = Task<Outcome<void>>;

struct Settings {
  std::vector<std::string> domains{};  // [container.]account.DOMAIN names them by the host
  std::string keystone_url{};          // empty: no Keystone
  std::vector<std::string> keystone_owner_roles{};
};

struct Environment {
  Loop& loop;
  const WallClock& wall_clock;
  object::ObjectStore& store;
  const Settings& settings;
  s3::Md5Batch md5_batch{loop};
};

struct Call;

class CallFacts final : public objects::RequestFacts {
 public:
  CallFacts(const Call& call, const http::Request& request, const WallClock& clock)
      : RequestFacts(request, clock), call_(call) {}
  std::vector<std::string> values(std::string_view key) const override;

 private:
  const Call& call_;
};

struct Call {
  Environment& environment;
  http::Request& request;
  http::ResponseWriter& response;
  std::string request_id;

  // Set by address_of(), and decoded.
  std::string path{};     // "/v1/AUTH_name/container/object", also if the host names some of it
  std::string account{};  // the user's name
  std::string container{};
  std::string object{};
  s3::QueryParameters query{};

  std::string access_key{};                 // for the access log
  std::optional<int64_t> link_expires_s{};  // the request is a signed link or form
  object::UserPtr owner{};                  // null: there is no such account
  object::BucketPtr bucket{};               // null: there is no such container
  CallFacts facts{*this, request, environment.wall_clock};
  objects::Requester requester{environment.store, request.pool(), facts};

  object::ObjectStore& store() { return environment.store; }
  const http::Headers& headers() const { return request.headers(); }
  std::string_view method() const { return request.head().method_text; }
  std::string_view parameter(std::string_view name) const;
  bool has_parameter(std::string_view name) const;
  int64_t now_unix_ns() const { return environment.wall_clock.unix_ns(); }
  // 401 to those who could try again with a token, else 403.
  Failure denied() const;
  // What an error of the layers below means to a Swift client.
  Failure failure(const Error& error) const;
};

// "/v1/AUTH_name[/container]", if the host is one of [container.]account.DOMAIN.
std::optional<std::string> path_of_host(std::string_view host, const std::vector<std::string>& domains);
Outcome<void> address_of(Call& call);
// "name" of "AUTH_name".
std::optional<std::string> user_of_account(std::string_view account);
std::string object_url_path(std::string_view account, std::string_view container, std::string_view key);

// Of the given account, with that account's ACL in force. If it is missing: 404 for those who could do `action` there.
Task<Outcome<object::BucketPtr>> find_container(Call& call, std::string account, std::string container,
                                                access::Action action);
// The call's container, if the requester may do `action` on it and the call's object.
Outcome<void> authorize(const Call& call, access::Action action);
// The version that the query names, if any.
Outcome<object::ObjectName> object_name_of(const Call& call, std::string key);

Failure failure_of(const s3::S3Error& error);
// As Swift reads a header or a parameter that is a switch.
bool is_true(std::string_view text);
// "1795939200.12345"
std::string format_timestamp(int64_t unix_ns);
// Swift rounds up.
int64_t last_modified_s(int64_t unix_ns);
// "2026-11-30T08:00:00.123456"
std::string format_listing_time(int64_t unix_ns);

Answer send(Call& call, int status, std::string body = {}, std::string_view type = "text/html; charset=UTF-8");

}  // namespace cairn::swift
