#include "cli/backup/options.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "base/decimal.h"
#include "base/iso8601.h"
#include "base/units.h"

namespace cairn::cli {
namespace {

Result<uint64_t> parse_whole_seconds(const std::string& text) {
  // "--every 24" would fill a pool with snapshots.
  if (text != "0" && text.find_first_not_of("0123456789. ") == std::string::npos)
    return Error(Errc::invalid_argument, "add a unit, as in 30m, 6h or 1d");
  if (text.ends_with('M')) return Error(Errc::invalid_argument, "write minutes as in 5m, and a month as 30d");
  if (text.ends_with('w')) {
    const auto weeks = parse_decimal(text.substr(0, text.size() - 1));
    if (weeks && *weeks <= UINT32_MAX) return *weeks * 7 * 86400;
  }
  TRY(const Duration duration, parse_duration(text));
  if (duration.ns % seconds(1).ns != 0) return Error(Errc::invalid_argument, "give a whole number of seconds");
  return static_cast<uint64_t>(duration.ns / seconds(1).ns);
}

Result<uint64_t> parse_option_date(const std::string& text) {
  const int64_t unix_ns = parse_iso8601(text).value_or(0);
  if (unix_ns > 0) return static_cast<uint64_t>(unix_ns);
  return Error(Errc::invalid_argument,
               "write a date such as 2027-03-01, 2027-03-01T08:00:00Z or 2027-03-01T08:00:00+01:00");
}

Result<void> store_option_number(json& member, const Result<uint64_t>& number) {
  if (!number) return number.error();
  member = *number;
  return {};
}

Result<void> store_option_pair(json& member, const std::string& text) {
  const size_t mark = text.find('=');
  if (mark == 0 || mark == std::string::npos) return Error(Errc::invalid_argument, "write NAME=VALUE");
  if (!member.emplace(text.substr(0, mark), text.substr(mark + 1)).second)
    return Error(Errc::invalid_argument, "a name can have only one value");
  return {};
}

Result<void> store_option(json& member, const std::string& text, BodyOptions::Type type) {
  switch (type) {
    case BodyOptions::Type::text:
      member = text;
      break;
    case BodyOptions::Type::list:
      member.push_back(text);
      break;
    case BodyOptions::Type::pairs:
      return store_option_pair(member, text);
    case BodyOptions::Type::count:
      return store_option_number(member, parse_count(text));
    case BodyOptions::Type::seconds:
      return store_option_number(member, parse_whole_seconds(text));
    case BodyOptions::Type::rate:
      return store_option_number(member, parse_rate(text));
    case BodyOptions::Type::date:
      return store_option_number(member, parse_option_date(text));
  }
  return {};
}

}  // namespace

BodyOptions::BodyOptions(CLI::App& parent, Action& chosen, const char* name, const char* help, Run run)
    : command_(parent.add_subcommand(name, help)), parsed_(std::make_shared<Parsed>()) {
  on_command(command_, chosen, [parsed = parsed_, run = std::move(run)](Session& session) -> Printed {
    if (!parsed->error.empty()) return wrong_usage(parsed->error);
    return run(session, parsed->body);
  });
}

CLI::Option* BodyOptions::add(const char* option, const char* member, const char* type_name, const char* help,
                              Type type) const {
  const CLI::callback_t store = [parsed = parsed_, option, member, type](const std::vector<std::string>& texts) {
    for (const std::string& text : texts) {
      const auto stored = store_option(parsed->body[json::json_pointer(std::string("/") + member)], text, type);
      if (!stored) parsed->error = fmt::format("{}: {}", option, stored.error().message());
    }
    return true;
  };
  CLI::Option* const added = command_->add_option(option, store, help)->type_name(type_name);
  return type == Type::list || type == Type::pairs ? added->take_all() : added;
}

CLI::Option* BodyOptions::flag(const char* option, const char* member, const char* help, bool value) const {
  return command_->add_flag_callback(option, [parsed = parsed_, member, value] { parsed->body[member] = value; }, help);
}

void BodyOptions::add_selection() const {
  add("--volume", "volumes", "NAME", "a volume; may be repeated", Type::list);
  add("--fs", "file_systems", "NAME", "a file system; may be repeated", Type::list);
  add("--label", "labels", "NAME=VALUE", "the volumes and file systems that have all of these labels", Type::pairs);
  flag("--all", "all", "all volumes and file systems");
  flag("--group", "group", "snapshot the volumes at one instant");
}

void BodyOptions::add_connection() const {
  add("--access-key", "access_key", "KEY", "of the S3 server; the secret key is read from standard input");
  add("--key-file", "key_file", "FILE", "holds the key that encrypts the backups");
  add("--region", "region", "REGION", "the bucket's region");
  add("--ca-file", "ca_file", "FILE", "trust these PEM certificates for the S3 server");
  add("--proxy", "proxy", "URL", "reach the S3 server through this proxy");
}

CLI::Option* BodyOptions::add_remote() const {
  return add("--remote", "remote", "NAME", "the remote that holds the backups");
}

void BodyOptions::add_as_of() const {
  add("--as-of", "as_of_unix_ns", "DATE", "read a versioned bucket as it was at this time", Type::date);
}

void BodyOptions::add_no_wait() const { flag("--no-wait", "no_wait", "print the job and return at once"); }

std::string take_member(json& body, const char* member) {
  std::string text = body.value(member, "");
  body.erase(member);
  return text;
}

bool has_selection(const json& body) {
  return body.contains("volumes") || body.contains("file_systems") || body.contains("labels") || body.contains("all");
}

}  // namespace cairn::cli
