// Connection: one TLS session with a server, for one call at a time. Errors name the step that has failed.
//
// libldap blocks, so it runs on a helper thread. Its own timeouts don't end a handshake with a frozen server, so the
// reactor shuts the socket down instead, at a timeout or a cancellation.
#pragma once

#include <ldap.h>

#include <functional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "ldap/entry.h"
#include "ldap/settings.h"
#include "reactor/cancel.h"
#include "reactor/offload.h"
#include "reactor/task.h"

namespace cairn::ldap {

struct Search {
  const char* step;
  std::string base;
  std::string filter;  // empty: only the entry `base`
  std::vector<std::string> attributes;
};

class Connection {
 public:
  using Visitor = std::function<Result<void>(const Entry&)>;

  Connection(Reactor& reactor, OffloadPool& threads, CancelToken cancel)
      : reactor_(reactor), threads_(threads), cancel_(cancel) {}
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection() { close(); }

  // To the first server that accepts the bind account. Errors of all calls: unavailable.
  Task<Result<void>> open(const Settings& settings);
  // Errors: also unauthenticated.
  Task<Result<void>> bind(const char* step, std::string dn, std::string password);
  // Reads all pages; a result that the server cuts short is an error. `visit` runs on the helper thread.
  Task<Result<void>> search(Search query, Visitor visit);
  // Errors: also not_found, unless exactly one entry matches.
  Task<Result<Entry>> find(Search query);
  // Returns the server's result code, also if that is a refusal.
  Task<Result<int>> compare(const char* step, std::string dn, const char* attribute, std::string value);
  // Adds the entry, or replaces these attributes of it.
  Task<Result<void>> write(const char* step, Entry entry, bool is_new);
  // Deletes one value and adds another, atomically.
  Task<Result<void>> swap_value(const char* step, std::string dn, std::string attribute, std::string from,
                                std::string to);

 private:
  Task<Result<void>> open_one(const Settings& settings, std::string url);
  Task<Result<void>> run(const char* step, Duration limit, std::function<Result<void>()> work);
  void close();

  // On the helper thread.
  Result<void> start_tls(const std::string& url, bool needs_start_tls, const std::string& ca_pem);
  Result<void> read_page(Search& query, std::string& cookie, const Visitor& visit);
  Result<void> check(int code) const;

  Reactor& reactor_;
  OffloadPool& threads_;
  const CancelToken cancel_;
  Fd socket_;  // libldap owns a duplicate, which it may close at any time
  LDAP* handle_ = nullptr;
};

// The error's message, with the URL of the server that it came from.
std::string describe_failure(std::string_view url, const Error& error);

}  // namespace cairn::ldap
