#include "cli/objects/object_settings.h"

#include <fmt/format.h>

#include <memory>
#include <optional>
#include <ranges>

#include "base/printable.h"
#include "base/units.h"
#include "cli/input.h"
#include "cli/noun.h"

namespace cairn::cli {
namespace {

// The node's limit.
constexpr size_t kMaxPolicyFileBytes = 20 * kKiB;

// The user or the bucket that a command is about.
struct Subject {
  std::string noun;
  std::string name{};

  std::string path(std::string_view setting) const {
    return fmt::format("/v1/{}s/{}/{}", noun, percent_encode(name), setting);
  }
  CLI::App* add_command(CLI::App& parent, const char* verb, const std::string& help) {
    auto* command = parent.add_subcommand(verb, help);
    command->add_option("name", name, fmt::format("the {}'s name", noun))->required()->type_name("NAME");
    return command;
  }
};

// The responses about a user name it as "user"; those about a bucket have its owner there.
std::string subject_of(const json& answer) {
  return answer.contains("name") ? "bucket " + text_of(answer, "name") : "user " + text_of(answer, "user");
}

struct QuotaOptions {
  std::optional<std::string> size;
  std::optional<std::string> objects;
  bool none = false;
};

Printed change_quota(const Session& session, const Subject& subject, const QuotaOptions& options) {
  json body = options.none ? json{{"bytes", 0}, {"objects", 0}} : json::object();
  if (options.size) {
    TRY(body["bytes"], option_value("--size", parse_size(*options.size)));
  }
  if (options.objects) {
    TRY(body["objects"], option_value("--objects", parse_count(*options.objects)));
  }
  if (body.empty())
    return wrong_usage(fmt::format("give --size, --objects or --none; 'cairn {} show' shows the quota", subject.noun));
  return show(session, session.client.post(subject.path("quota"), body), [](const json& answer, const Style&) {
    return fmt::format("quota of {}: {}\n", subject_of(answer), quota_text(answer));
  });
}

Printed upload_policy(const Session& session, const Subject& subject, const std::string& file, json body) {
  TRY(body["policy"], read_policy_file(file));
  return show(session, session.client.post(subject.path("policy"), body), [](const json& answer, const Style& style) {
    return fmt::format("set the policy of {}\n{}", subject_of(answer), warning_lines(answer, style));
  });
}

Printed print_policy(const Session& session, const Subject& subject) {
  TRY(const auto answer, session.client.get(subject.path("policy")));
  // Not through show(), which would escape the line ends.
  return session.json ? answer.dump(2) + "\n" : policy_text(answer.value("policy", ""));
}

}  // namespace

std::string labelled(std::string_view label, std::string_view value) {
  return value.empty() ? "" : fmt::format("{:<13}{}\n", label, value);
}

std::string quota_text(const json& owner) {
  const json& quota = part_of(owner, "quota");
  const auto has = [&](const char* limit) { return quota.contains(limit) && quota[limit].is_number(); };
  std::string text = has("bytes") ? format_size(number_of(quota, "bytes")) : "";
  if (has("objects")) {
    const uint64_t count = number_of(quota, "objects");
    text += fmt::format("{}{} object{}", text.empty() ? "" : ", ", count, count == 1 ? "" : "s");
  }
  return text.empty() ? "none" : text;
}

std::string usage_lines(const json& owner) {
  const json& usage = part_of(owner, "usage");
  if (usage.empty()) return labelled("usage", "not known yet; run this again, or see cairn health");
  std::string out = labelled("objects", std::to_string(number_of(usage, "objects"))) +
                    labelled("size", format_size(number_of(usage, "bytes")));
  if (number_of(usage, "versions") != number_of(usage, "objects")) {
    out += labelled("versions", fmt::format("{} with {}, including the current ones", number_of(usage, "versions"),
                                            format_size(number_of(usage, "version_bytes"))));
  }
  if (const json& uploads = part_of(owner, "incomplete_uploads"); number_of(uploads, "count") > 0) {
    out += labelled("uploads", fmt::format("{} incomplete, with {}", number_of(uploads, "count"),
                                           format_size(number_of(uploads, "bytes"))));
  }
  return out;
}

std::string warning_lines(const json& answer, const Style& style) {
  std::string out;
  for (const std::string& line : texts_of(answer, "warnings"))
    out += style(Tone::warning, "warning:") + " " + line + "\n";
  for (const std::string& line : texts_of(answer, "notices")) out += "note: " + line + "\n";
  return out;
}

std::expected<std::string, Failure> read_policy_file(const std::string& path) {
  return read_text(path, kMaxPolicyFileBytes);
}

void add_limited_flag(CLI::App& command, json& body) {
  command.add_flag_function(
      "--limited,!--no-limited", [&body](int64_t count) { body["limited"] = count > 0; },
      "the user may do only what its policy allows, or has a user's usual rights besides");
}

std::string policy_text(std::string_view policy) {
  while (policy.ends_with('\n')) policy.remove_suffix(1);
  std::string out;
  for (const auto line : std::views::split(policy, '\n')) {
    // In JSON these two stand only between tokens, so the result is the same document.
    std::string text(line.begin(), line.end());
    std::erase(text, '\r');
    for (size_t tab = 0; (tab = text.find('\t', tab)) != std::string::npos;) text.replace(tab, 1, "  ");
    out.append(printable(text)).append("\n");
  }
  return out;
}

void add_quota_command(CLI::App& noun, Action& chosen) {
  const auto subject = std::make_shared<Subject>(noun.get_name());
  const auto options = std::make_shared<QuotaOptions>();
  auto* quota = subject->add_command(noun, "quota", fmt::format("limit what a {} may store", subject->noun));
  auto* none = quota->add_flag("--none", options->none, "remove both limits");
  add_text_option(*quota, "--size", options->size, "bytes of all versions together, such as 500GiB")
      ->excludes(none)
      ->type_name("SIZE");
  add_text_option(*quota, "--objects", options->objects, "number of objects, counting each version, such as 1M")
      ->excludes(none)
      ->type_name("N");
  quota->footer(fmt::format(
      "A limit that is not given stays as it is; 0 removes one. Writes over a limit fail; nothing is deleted.\n\n"
      "Examples:\n  cairn {0} quota NAME --size 500GiB --objects 1M\n  cairn {0} quota NAME --none",
      subject->noun));
  on_command(quota, chosen, [subject, options](Session& s) { return change_quota(s, *subject, *options); });
}

void add_policy_commands(CLI::App& noun, Action& chosen, const char* footer) {
  const auto subject = std::make_shared<Subject>(noun.get_name());
  auto* policy =
      add_noun(noun, "policy", fmt::format("set, show and remove a {}'s policy", subject->noun).c_str(), footer);

  const auto file = std::make_shared<std::string>();
  auto* set = subject->add_command(*policy, "set", "replace the policy with a JSON document in AWS's policy language");
  set->add_option("file", *file, "the document; - reads standard input")->required()->type_name("FILE");
  const auto body = std::make_shared<json>(json::object());
  if (subject->noun == "user") add_limited_flag(*set, *body);
  on_command(set, chosen, [subject, file, body](Session& s) { return upload_policy(s, *subject, *file, *body); });
  on_command(subject->add_command(*policy, "show", "print the policy"), chosen,
             [subject](Session& s) { return print_policy(s, *subject); });
  on_command(subject->add_command(*policy, "remove", "remove the policy"), chosen, [subject](Session& s) {
    return show(s, s.client.remove(subject->path("policy")), [](const json& answer, const Style&) {
      return fmt::format("{} has no policy now{}\n", subject_of(answer),
                         is_set(answer, "limited") ? ", and can do nothing that no named policy allows" : "");
    });
  });
}

}  // namespace cairn::cli
