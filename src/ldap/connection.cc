#include "ldap/connection.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openldap.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/time.h>

#include <array>
#include <cerrno>
#include <memory>
#include <span>
#include <utility>

#include "base/printable.h"
#include "base/reason.h"
#include "base/typed_text.h"
#include "reactor/deadline.h"

namespace cairn::ldap {
namespace {

constexpr timeval kConnectTimeout = {.tv_sec = 3, .tv_usec = 0};
constexpr Duration kHandshakeTimeout = seconds(10);
constexpr Duration kOperationTimeout = seconds(30);
constexpr ber_int_t kEntriesPerPage = 500;
constexpr size_t kMaxSearchPages = 10'000;
constexpr const char* kMachineAuthorities = "/etc/ssl/certs/ca-certificates.crt";

Result<Fd> connect_socket(const ServerUrl& server) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int code = ::getaddrinfo(server.host.c_str(), std::to_string(server.port).c_str(), &hints, &found))
    return Error(Errc::unavailable, fmt::format("step 'resolve': {}", ::gai_strerror(code)));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, &::freeaddrinfo);
  int cause = 0;
  for (const addrinfo* at = found; at != nullptr; at = at->ai_next) {
    Fd stream(::socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    if (stream && ::setsockopt(stream.get(), SOL_SOCKET, SO_SNDTIMEO, &kConnectTimeout, sizeof kConnectTimeout) == 0 &&
        ::setsockopt(stream.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
        ::connect(stream.get(), at->ai_addr, at->ai_addrlen) == 0)
      return stream;
    cause = errno == EINPROGRESS ? ETIMEDOUT : errno;
  }
  return error_from_errno(cause, "step 'connect'");
}

void interrupt_socket(void* stream) { ::shutdown(static_cast<Fd*>(stream)->get(), SHUT_RDWR); }

std::string copy_of(const berval& value) { return value.bv_len == 0 ? "" : std::string(value.bv_val, value.bv_len); }

int parse_entry(LDAP* handle, LDAPMessage* message, Entry& entry) {
  BerElement* cursor = nullptr;
  berval name{};
  int code = ::ldap_get_dn_ber(handle, message, &cursor, &name);
  if (code == LDAP_SUCCESS) entry.dn = copy_of(name);
  while (code == LDAP_SUCCESS) {
    berval* values = nullptr;
    code = ::ldap_get_attribute_ber(handle, message, cursor, &name, &values);
    if (code != LDAP_SUCCESS || name.bv_val == nullptr) break;
    std::vector<std::string>& texts = entry.attributes[lower_case(copy_of(name))];
    for (const berval* value = values; value != nullptr && value->bv_val != nullptr; ++value)
      texts.push_back(copy_of(*value));
    ::ber_memfree(values);
  }
  if (cursor != nullptr) ::ber_free(cursor, 0);
  return code;
}

// The cookie is empty after the last page, and from a server that doesn't page.
int parse_page_cookie(LDAP* handle, LDAPMessage* response, std::string& cookie) {
  LDAPControl** controls = nullptr;
  int code = ::ldap_parse_result(handle, response, nullptr, nullptr, nullptr, nullptr, &controls, 0);
  berval next{};
  ber_int_t estimate = 0;
  if (LDAPControl* paging = ::ldap_control_find(LDAP_CONTROL_PAGEDRESULTS, controls, nullptr))
    code = ::ldap_parse_pageresponse_control(handle, paging, &estimate, &next);
  cookie = copy_of(next);
  ::ber_memfree(next.bv_val);
  if (controls != nullptr) ::ldap_controls_free(controls);
  return code;
}

// One attribute in the form that libldap takes. It points into itself.
struct Modification {
  std::vector<berval> values;
  std::vector<berval*> pointers;
  LDAPMod head{};

  LDAPMod* point_to(int operation, const std::string& name, std::span<std::string> texts) {
    values.reserve(texts.size());
    for (std::string& text : texts) {
      values.push_back({text.size(), text.data()});
      pointers.push_back(&values.back());
    }
    pointers.push_back(nullptr);
    head.mod_op = LDAP_MOD_BVALUES | operation;
    head.mod_type = const_cast<char*>(name.c_str());
    head.mod_bvalues = pointers.data();
    return &head;
  }
};

}  // namespace

void Connection::close() {
  if (handle_ != nullptr) {
    ::fcntl(socket_.get(), F_SETFL, O_NONBLOCK);  // This runs on the reactor.
    ::ldap_unbind_ext(std::exchange(handle_, nullptr), nullptr, nullptr);
  }
  socket_.reset();
}

Result<void> Connection::check(int code) const {
  if (code == LDAP_SUCCESS) return {};
  std::string text = ::ldap_err2string(code);
  char* detail = nullptr;
  if (handle_ != nullptr) ::ldap_get_option(handle_, LDAP_OPT_DIAGNOSTIC_MESSAGE, static_cast<void*>(&detail));
  if (detail != nullptr && *detail != '\0')
    text += fmt::format(" ({})", printable(std::string_view(detail).substr(0, 256)));
  ::ldap_memfree(detail);
  if (code == LDAP_SIZELIMIT_EXCEEDED) text += "; raise the server's limit for paged searches of the bind account";
  if (code == LDAP_NO_SUCH_OBJECT || code == LDAP_REFERRAL)
    text += "; check the DN, and the account's right to read it";
  return Error(code == LDAP_INVALID_CREDENTIALS ? Errc::unauthenticated : Errc::unavailable, std::move(text));
}

Task<Result<void>> Connection::run(const char* step, Duration limit, std::function<Result<void>()> work) {
  Deadline deadline(reactor_, reactor_.now() + limit, cancel_);
  if (deadline.token().cancelled()) co_return Error(Errc::unavailable, "the node is stopping");
  CancelCallback interrupt(deadline.token(), &interrupt_socket, &socket_);
  Result<void> done = co_await offload(threads_, reactor_, [&] { return work(); });
  if (deadline.token().cancelled()) done = Error(Errc::unavailable, "the server has not responded in time");
  if (done) co_return done;
  co_return std::move(done).error().with_context(fmt::format("step '{}'", step));
}

Result<void> Connection::start_tls(const std::string& url, bool needs_start_tls, const std::string& ca_pem) {
  // libldap takes several authorities only from a file.
  const Fd authorities(::memfd_create("authorities", MFD_CLOEXEC));
  if (!authorities || ::write(authorities.get(), ca_pem.data(), ca_pem.size()) != std::ssize(ca_pem))
    return error_from_errno(errno, "loading the authorities");
  const std::string path = ca_pem.empty() ? kMachineAuthorities : fmt::format("/proc/self/fd/{}", authorities.get());
  const int duplicate = ::fcntl(socket_.get(), F_DUPFD_CLOEXEC, 0);
  if (duplicate < 0) return error_from_errno(errno, "duplicating the socket");
  TRY(check(::ldap_init_fd(duplicate, LDAP_PROTO_TCP, url.c_str(), &handle_)));

  // These override the machine's ldap.conf. A referral would lead to a server that nobody has named.
  const int version = LDAP_VERSION3;
  const int demand = LDAP_OPT_X_TLS_DEMAND;
  const int as_client = 0;
  const auto set = [&](int option, const void* value) { return ::ldap_set_option(handle_, option, value) == 0; };
  if (!set(LDAP_OPT_PROTOCOL_VERSION, &version) || !set(LDAP_OPT_REFERRALS, nullptr) ||
      !set(LDAP_OPT_RESTART, LDAP_OPT_ON) || !set(LDAP_OPT_X_TLS_REQUIRE_CERT, &demand) ||
      !set(LDAP_OPT_X_TLS_CACERTFILE, path.c_str()) || !set(LDAP_OPT_X_TLS_NEWCTX, &as_client))
    return Error(Errc::unavailable, "the authorities can't be loaded; pass their certificates with --ca-file");
  const auto started =
      check(needs_start_tls ? ::ldap_start_tls_s(handle_, nullptr, nullptr) : ::ldap_install_tls(handle_));
  if (started) return {};
  return Error(Errc::unavailable, started.error().message() +
                                      "; the server needs a valid certificate for this host name, from an authority of "
                                      "--ca-file or else of this machine");
}

Task<Result<void>> Connection::open_one(const Settings& settings, std::string url) {
  close();
  CO_TRY(const ServerUrl server, ServerUrl::parse(url));
  const auto dial = [&] { return connect_socket(server); };
  CO_TRY(socket_, co_await offload(threads_, reactor_, dial));
  const auto handshake = [&] { return start_tls(url, server.needs_start_tls, settings.ca_pem); };
  CO_TRY(co_await run("tls", kHandshakeTimeout, handshake));
  co_return co_await bind("bind", settings.bind_dn, settings.password);
}

std::string describe_failure(std::string_view url, const Error& error) {
  return error.reason() == Reason::ldap_unreachable ? error.message() : fmt::format("{}: {}", url, error.message());
}

Task<Result<void>> Connection::open(const Settings& settings) {
  std::string causes;
  for (const std::string& url : settings.urls) {
    const Result<void> opened = co_await open_one(settings, url);
    if (opened) co_return opened;
    causes += (causes.empty() ? "" : "; ") + describe_failure(url, opened.error());
    if (cancel_.cancelled()) break;
  }
  co_return Error(Errc::unavailable, Reason::ldap_unreachable, std::move(causes));
}

Task<Result<void>> Connection::bind(const char* step, std::string dn, std::string password) {
  co_return co_await run(step, kOperationTimeout, [&]() -> Result<void> {
    // Servers take such a bind for an anonymous one, and report success (RFC 4513, 5.1.2).
    if (dn.empty() || password.empty() || dn.contains('\0') || password.contains('\0'))
      return Error(Errc::unauthenticated, "the name or the password is empty, or has a zero byte");
    berval secret{password.size(), password.data()};
    const int code = ::ldap_sasl_bind_s(handle_, dn.c_str(), LDAP_SASL_SIMPLE, &secret, nullptr, nullptr, nullptr);
    // These refuse the account, for example after a lockout. As an outage, they would be tried at the next server.
    if (code == LDAP_CONSTRAINT_VIOLATION || code == LDAP_INAPPROPRIATE_AUTH || code == LDAP_UNWILLING_TO_PERFORM)
      return Error(Errc::unauthenticated, check(code).error().message());
    return check(code);
  });
}

Result<void> Connection::read_page(Search& query, std::string& cookie, const Visitor& visit) {
  std::vector<char*> names(query.attributes.size() + 1);
  for (size_t i = 0; i < query.attributes.size(); ++i) names[i] = query.attributes[i].data();
  const bool is_tree = !query.filter.empty();
  std::array<LDAPControl*, 2> controls{};
  berval position{cookie.size(), cookie.data()};
  if (is_tree) TRY(check(::ldap_create_page_control(handle_, kEntriesPerPage, &position, 0, controls.data())));
  LDAPMessage* response = nullptr;
  const int code = ::ldap_search_ext_s(handle_, query.base.c_str(), is_tree ? LDAP_SCOPE_SUBTREE : LDAP_SCOPE_BASE,
                                       is_tree ? query.filter.c_str() : "(objectClass=*)", names.data(), 0,
                                       controls.data(), nullptr, nullptr, LDAP_NO_LIMIT, &response);
  if (is_tree) ::ldap_control_free(controls[0]);
  const std::unique_ptr<LDAPMessage, int (*)(LDAPMessage*)> owner(response, &::ldap_msgfree);
  TRY(check(code));
  for (LDAPMessage* at = ::ldap_first_entry(handle_, response); at != nullptr; at = ::ldap_next_entry(handle_, at)) {
    Entry entry;
    TRY(check(parse_entry(handle_, at, entry)));
    TRY(visit(entry));
  }
  return check(parse_page_cookie(handle_, response, cookie));
}

Task<Result<void>> Connection::search(Search query, Visitor visit) {
  std::string cookie;
  const auto next_page = [&] { return read_page(query, cookie, visit); };
  for (size_t page = 0; page < kMaxSearchPages; ++page) {
    CO_TRY(co_await run(query.step, kOperationTimeout, next_page));
    if (cookie.empty()) co_return Result<void>();
  }
  co_return Error(Errc::unavailable, fmt::format("step '{}': the server's pages don't end", query.step));
}

Task<Result<Entry>> Connection::find(Search query) {
  Entry last;
  size_t count = 0;
  const auto keep = [&](const Entry& entry) {
    last = entry;
    ++count;
    return Result<void>();
  };
  CO_TRY(co_await search(query, keep));
  if (count == 1) co_return last;
  co_return Error(Errc::not_found, fmt::format("step '{}': {} entries of '{}' match {}", query.step, count,
                                               printable(query.base), printable(query.filter)));
}

Task<Result<int>> Connection::compare(const char* step, std::string dn, const char* attribute, std::string value) {
  int code = LDAP_SUCCESS;
  const auto ask = [&] {
    berval asserted{value.size(), value.data()};
    code = ::ldap_compare_ext_s(handle_, dn.c_str(), attribute, &asserted, nullptr, nullptr);
    return code < 0 || code == LDAP_BUSY || code == LDAP_UNAVAILABLE ? check(code) : Result<void>();
  };
  CO_TRY(co_await run(step, kOperationTimeout, ask));
  co_return code;
}

Task<Result<void>> Connection::write(const char* step, Entry entry, bool is_new) {
  std::vector<Modification> changes(entry.attributes.size());
  std::vector<LDAPMod*> list;
  for (auto& [name, texts] : entry.attributes) {
    Modification& change = changes[list.size()];
    list.push_back(change.point_to(is_new ? LDAP_MOD_ADD : LDAP_MOD_REPLACE, name, texts));
  }
  list.push_back(nullptr);
  const auto operation = is_new ? &::ldap_add_ext_s : &::ldap_modify_ext_s;
  co_return co_await run(step, kOperationTimeout,
                         [&] { return check(operation(handle_, entry.dn.c_str(), list.data(), nullptr, nullptr)); });
}

Task<Result<void>> Connection::swap_value(const char* step, std::string dn, std::string attribute, std::string from,
                                          std::string to) {
  Modification deletion;
  Modification addition;
  std::array<LDAPMod*, 3> list = {deletion.point_to(LDAP_MOD_DELETE, attribute, std::span(&from, 1)),
                                  addition.point_to(LDAP_MOD_ADD, attribute, std::span(&to, 1)), nullptr};
  const auto modify = [&] { return check(::ldap_modify_ext_s(handle_, dn.c_str(), list.data(), nullptr, nullptr)); };
  co_return co_await run(step, kOperationTimeout, modify);
}

}  // namespace cairn::ldap
