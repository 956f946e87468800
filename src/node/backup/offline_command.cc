#include "node/backup/offline_command.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdio>
#include <future>

#include "base/printable.h"
#include "base/units.h"
#include "node/backup/offline_reader.h"
#include "node/config/command_line.h"
#include "node/directory/files.h"
#include "node/process/setup_reactor.h"
#include "reactor/stop_signals.h"
#include "system/terminal.h"

namespace cairn::node {
namespace {

using nlohmann::json;

struct OfflineOptions {
  OfflineRequest request;
  std::string key_file;
  std::string ca_file;
  bool prints_json = false;
};

void print_offline_progress(const backup::Progress& progress, const system::ProgressLine& line) {
  const std::string total = progress.total_bytes == 0 ? "" : " of " + format_size(progress.total_bytes);
  line.show(fmt::format("{}{}, {} downloaded", format_size(progress.done_bytes), total,
                        format_size(progress.transferred_bytes)));
}

Result<json> run_offline_request(OfflineRequest request, bool shows_progress) {
  StopSignals signals;
  // Only a partial file needs cleaning up, and a write to a full pipe could not be cancelled.
  const bool cleans_up = request.verb == "extract" && request.output != "-";
  if (!cleans_up) signals.let_the_next_one_kill();
  SystemRng rng;
  CancelSource stop;
  backup::Progress progress;
  request.repository.cancel = stop;
  request.repository.progress = &progress;
  TRY(const auto reactor, SetupReactor::create(rng));
  Worker& worker = reactor->worker();
  const system::ProgressLine line(shows_progress);
  auto result = worker.call(&read_offline, &worker.reactor(), &request);
  while (result.wait_for(std::chrono::milliseconds(200)) != std::future_status::ready) {
    if (line.is_live()) worker.call_plain([&] { print_offline_progress(progress, line); }).get();
    if (!cleans_up || !signals.wait(Duration())) continue;
    signals.let_the_next_one_kill();
    worker.call_plain([&stop] { stop.cancel(); }).get();
    break;
  }
  return result.get();
}

Result<json> run_offline_options(OfflineOptions& options) {
  remote::Settings& settings = options.request.settings;
  TRY(const remote::Location location, remote::parse_url(settings.url));
  settings.name = location.bucket;
  TRY(options.request.repository.key, read_small_file(options.key_file));
  if (!options.ca_file.empty()) {
    TRY(settings.ca_certificate, read_small_file(options.ca_file));
  }
  TRY(settings.secret_key, system::read_secret_key());
  return run_offline_request(options.request, !options.prints_json);
}

int report_offline_error(const Error& error, bool prints_json) {
  constexpr int kNotFound = 4;
  constexpr int kConflict = 5;
  if (prints_json) {
    fmt::print(stderr, "{}", admin::error_response(error).body);
  } else {
    fmt::print(stderr, "cairn: {}\n", printable(error.message().empty() ? errc_name(error.code()) : error.message()));
  }
  if (error.code() == Errc::not_found) return kNotFound;
  return error.code() == Errc::already_exists ? kConflict : kExitError;
}

// `cairn` makes tables of the other results.
std::string offline_result_text(const OfflineOptions& options, const json& result) {
  const OfflineRequest& request = options.request;
  if (request.verb == "extract" && !options.prints_json) {
    return fmt::format("extracted backup {} to {} ({})\n", request.backup,
                       request.output == "-" ? "the standard output" : printable(request.output),
                       format_size(result["bytes"].get<uint64_t>()));
  }
  if (request.verb != "verify" || options.prints_json) return admin::json_response(result).body;
  std::string text = fmt::format("backup {} is {}\n", request.backup, result["ok"].get<bool>() ? "intact" : "damaged");
  for (const json& damage : result["damage"]) text += fmt::format("  {}\n", printable(damage.get<std::string>()));
  return text;
}

}  // namespace

int run_backup_command(int argc, const char* const* argv) {
  OfflineOptions options;
  OfflineRequest& request = options.request;
  CLI::App app("Reads backups without a cluster, for 'cairn backup'. The secret key is read from standard input.",
               "cairnd backup");
  app.add_option("verb", request.verb, "what to do")
      ->required()
      ->check(CLI::IsMember({"list", "show", "files", "verify", "extract"}));
  app.add_option("--id", request.backup, "the backup");
  app.add_option("--url", request.settings.url, "http[s]://HOST[:PORT]/BUCKET[/PREFIX]")->required();
  app.add_option("--access-key", request.settings.access_key, "of the S3 server")->required();
  app.add_option("--key-file", options.key_file, "holds the key of the backups")->required();
  app.add_option("--region", request.settings.region, "of the bucket");
  app.add_option("--ca-file", options.ca_file, "PEM certificates to trust");
  app.add_option("--proxy", request.settings.proxy, "the URL of a proxy");
  app.add_option("--as-of-unix-ns", request.repository.as_of_unix_ns, "read a versioned bucket as it was then");
  app.add_option("--kind", request.kind, "list only volume, file_system or configuration");
  app.add_option("--name", request.name, "list only this source");
  app.add_option("--path", request.paths, "what to list or extract")->allow_extra_args(false);
  app.add_option("--output", request.output, "a new file, or - for the standard output");
  app.add_flag("--json", options.prints_json, "print all results and errors as JSON");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
  const Result<json> result = run_offline_options(options);
  if (!result) return report_offline_error(result.error(), options.prints_json);
  std::FILE* const stream = request.output == "-" ? stderr : stdout;
  const bool printed =
      std::fputs(offline_result_text(options, *result).c_str(), stream) >= 0 && std::fflush(stream) == 0;
  return printed && result->value("ok", true) ? 0 : kExitError;
}

}  // namespace cairn::node
