// cairn-inspect: what stands on a device, without changing it.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "base/log.h"
#include "base/printable.h"
#include "base/time.h"
#include "base/units.h"
#include "base/usage_error.h"
#include "system/terminal.h"
#include "tools/inspect/show.h"
#include "version/build_version.h"

namespace cairn::inspect {
namespace {

constexpr const char* kFooter = R"text(
Examples:
  cairn-inspect run/device0             headers and superblocks
  cairn-inspect run/device0 journal 0   the journal entries of shard 0
  cairn-inspect run/device0 check       verify journals, chunk maps and page checksums
  cairn-inspect run/device0 chunks 0    the chunks of shard 0
  cairn-inspect run/device0 chunk 000102030405060708090a0b00000000
  cairn-inspect run/device0 check --json | jq '.shards[] | select(.good | not)'

The device is opened read-only, and must not be in use by a node. The chunk maps are in its metadata store. A device
that is not self-contained needs --store DATA/store. docs/internals/on-disk-format.md describes the format.

Exit codes: 0 no problems, 1 corruption found, 2 wrong usage, 3 the device or the metadata store can't be read.)text";

constexpr int kExitDamaged = 1;
constexpr int kExitUsage = 2;
constexpr int kExitCannot = 3;

struct Command {
  std::string device;
  std::string store;
  bool json = false;
  uint32_t shard = 0;
  std::string chunk;
  std::string after;
  size_t limit = 1000;
};

class CheckProgress {
 public:
  explicit CheckProgress(uint32_t shards) : shards_(shards), began_(clock_.now()) {}

  void show(uint32_t shard, uint64_t done, uint64_t all) {
    const Time now = clock_.now();
    if (now - last_ < milliseconds(200)) return;
    last_ = now;
    const double part = (shard + static_cast<double>(done) / static_cast<double>(all)) / shards_;
    const double left = (now - began_).seconds() * (1 - part) / std::max(part, 1e-9);
    line_.show(fmt::format("shard {} of {}: {:3.0f} %, {} of {}, {:.0f} s left", shard + 1, shards_, 100 * part,
                           format_size(done), format_size(all), left));
  }

 private:
  SystemClock clock_;
  uint32_t shards_;
  Time began_;
  Time last_;
  system::ProgressLine line_{true};
};

int fail(const Error& error) {
  fmt::print(stderr, "cairn-inspect: {}\n", printable(error.to_string()));
  return kExitCannot;
}

template <typename... Facts>
void print(const Command& command, const Facts&... facts) {
  if (command.json) {
    fmt::print("{}\n", json_of(facts...).dump(2));
  } else {
    fmt::print("{}", text_of(facts...));
  }
}

int show_device(Inspection& inspection, const Command& command) {
  Overview overview{.device = &inspection.device(), .shards = {}};
  bool good = true;
  for (const HeaderCopy& copy : overview.device->copies) good = good && copy.kind == engine::HeaderKind::valid;
  for (uint32_t shard = 0; shard < overview.device->geometry.shard_count; ++shard) {
    auto blocks = inspection.superblocks(shard);
    if (!blocks) return fail(blocks.error());
    good = good && blocks->current.has_value();
    overview.shards.push_back({shard, *std::move(blocks)});
  }
  print(command, overview);
  return good ? 0 : kExitDamaged;
}

bool has_shard(const Inspection& inspection, uint32_t shard) {
  const uint32_t shards = inspection.device().geometry.shard_count;
  if (shard < shards) return true;
  fmt::print(stderr, "cairn-inspect: shard {}: the device has shards 0 to {}\n", shard, shards - 1);
  return false;
}

std::optional<Id128> parse_id(const std::string& text) {
  const auto id = Id128::parse(text);
  if (!id)
    fmt::print(stderr, "cairn-inspect: '{}' is not a chunk id, which has 32 hexadecimal digits\n", printable(text));
  return id;
}

int show_journal(Inspection& inspection, const Command& command) {
  if (!has_shard(inspection, command.shard)) return kExitUsage;
  const auto journal = inspection.journal(command.shard);
  if (!journal) return fail(journal.error());
  print(command, command.shard, *journal);
  return journal->replay.damage || journal->replay.rotten_pages > 0 ? kExitDamaged : 0;
}

int show_chunk(Inspection& inspection, const Command& command) {
  const auto id = parse_id(command.chunk);
  if (!id) return kExitUsage;
  const auto chunk = inspection.chunk(*id);
  if (!chunk) return fail(chunk.error());
  print(command, *id, *chunk);
  return std::ranges::any_of(chunk->bad, [](uint16_t bad) { return bad != 0; }) ? kExitDamaged : 0;
}

int show_chunks(Inspection& inspection, const Command& command) {
  if (!has_shard(inspection, command.shard)) return kExitUsage;
  const auto after = command.after.empty() ? std::optional(Id128{}) : parse_id(command.after);
  if (!after) return kExitUsage;
  const auto list = inspection.chunks(command.shard, *after, command.limit);
  if (!list) return fail(list.error());
  print(command, command.shard, *list);
  return list->good() ? 0 : kExitDamaged;
}

int check(Inspection& inspection, const Command& command, const Result<void>& store_opened) {
  const uint32_t shards = inspection.device().geometry.shard_count;
  bool good = true;
  std::string text;
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const HeaderCopy& copy : inspection.device().copies) {
    if (copy.kind == engine::HeaderKind::valid) continue;
    good = false;
    text += fmt::format("header at {}: {}\n", copy.offset, name_of(copy.kind));
  }
  std::vector<std::string> of_store = inspection.check_store();
  if (!store_opened) of_store.push_back(store_opened.error().message());
  for (std::string& problem : of_store) {
    good = false;
    problem = printable(problem);
    text += fmt::format("metadata store: {}\n", problem);
  }
  if (store_opened) {
    CheckProgress line(shards);
    for (uint32_t shard = 0; shard < shards; ++shard) {
      const auto report = inspection.check(shard, [&](uint64_t done, uint64_t all) { line.show(shard, done, all); });
      if (!report) return fail(report.error());
      good = good && report->good();
      text += text_of(*report);
      list.push_back(json_of(*report));
    }
  }
  if (command.json) {
    fmt::print("{}\n",
               nlohmann::ordered_json({{"good", good}, {"shards", list}, {"store_problems", of_store}}).dump(2));
  } else {
    fmt::print("{}{}\n", text, good ? "no problems found" : "corruption found");
  }
  return good ? 0 : kExitDamaged;
}

int run(int argc, char** argv) {
  log::setup(log::Level::error, log::Format::text);
  Command command;
  CLI::App app("cairn-inspect: examine a Cairn device without changing it", "cairn-inspect");
  app.footer(kFooter);
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("cairn-inspect {}", build_version()));
  app.add_option("DEVICE", command.device, "block device or device file")->required();
  app.add_option("--store", command.store, "DATA/store of the node; ignored for a self-contained device");
  app.add_flag("--json", command.json, "print JSON");
  app.require_subcommand(0, 1);
  app.fallthrough();
  auto* journal = app.add_subcommand("journal", "list the journal entries of a shard");
  journal->add_option("SHARD", command.shard, "the shard's number")->required();
  auto* chunks = app.add_subcommand("chunks", "list the chunks of a shard");
  chunks->add_option("SHARD", command.shard, "the shard's number")->required();
  chunks->add_option("--after", command.after, "list only chunks after this id");
  chunks->add_option("--limit", command.limit, "maximum number of chunks to list")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  auto* chunk = app.add_subcommand("chunk", "show a chunk's location and verify its pages");
  chunk->add_option("ID", command.chunk, "the chunk id: 32 hexadecimal digits")->required();
  auto* full = app.add_subcommand("check", "read everything and verify all checksums");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
  auto inspection = Inspection::open(command.device);
  if (!inspection) return fail(inspection.error());
  if (chunk->parsed() || chunks->parsed() || full->parsed()) {
    const Result<void> opened = (*inspection)->open_store(command.store);
    if (opened.code() == Errc::invalid_argument) {
      fmt::print(stderr, "cairn-inspect: {}\n", opened.error().message());
      return kExitUsage;
    }
    if (full->parsed() && (opened || opened.code() == Errc::corrupt)) return check(**inspection, command, opened);
    if (!opened) return fail(opened.error());
  }
  if (journal->parsed()) return show_journal(**inspection, command);
  if (chunks->parsed()) return show_chunks(**inspection, command);
  if (chunk->parsed()) return show_chunk(**inspection, command);
  return show_device(**inspection, command);
}

}  // namespace
}  // namespace cairn::inspect

int main(int argc, char** argv) { return cairn::inspect::run(argc, argv); }
