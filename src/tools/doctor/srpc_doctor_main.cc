// srpc-doctor: is this machine fit for SRPC, and what is there to fix.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>
#include <string>

#include "base/usage_error.h"
#include "base/version.h"
#include "tools/doctor/checks.h"

namespace cairn::srpc::doctor {
namespace {

constexpr const char* kFooter = R"text(
Examples:
  srpc-doctor                       show all findings and how to fix them
  srpc-doctor --problems            show only the problems
  srpc-doctor --problems --json     the same as JSON
  srpc-doctor --json | jq '.findings[] | select(.level == "error")'
  sudo -u cairn srpc-doctor         run as the service's user, because limits are per process

srpc-doctor checks RDMA devices and their ports (state, GIDs and which one SRPC uses, MTU), ECN, PFC and DSCP, the
limits on locked memory and open files, huge pages, shared memory, io_uring, cores and control groups. It changes
nothing and sends nothing. "unknown" means that neither the kernel nor a tool reports the value; it is not a problem.

Exit codes: 0 ok, 1 something doesn't work (error), 2 wrong usage, 3 something is degraded (warning).)text";

constexpr int kExitError = 1;
constexpr int kExitUsage = 2;
constexpr int kExitWarning = 3;

void print_text(const Findings& findings, bool only_problems) {
  size_t shown = 0;
  for (const Finding& finding : findings.list()) {
    if (only_problems && finding.level < Level::note) continue;
    ++shown;
    fmt::print("{:8} {:14} {}\n", level_name(finding.level), finding.subject, finding.text);
    if (!finding.fix.empty()) fmt::print("{:8} {:14} -> {}\n", "", "", finding.fix);
  }
  if (shown == 0) fmt::print("nothing to fix\n");
}

void print_json(const Findings& findings, bool only_problems) {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const Finding& finding : findings.list()) {
    if (only_problems && finding.level < Level::note) continue;
    list.push_back({{"level", level_name(finding.level)},
                    {"subject", finding.subject},
                    {"text", finding.text},
                    {"fix", finding.fix}});
  }
  const nlohmann::ordered_json document = {{"worst", level_name(findings.worst())}, {"findings", list}};
  fmt::print("{}\n", document.dump(2));
}

int run(int argc, char** argv) {
  CLI::App app("srpc-doctor: check this machine's configuration for SRPC and suggest fixes", "srpc-doctor");
  app.footer(kFooter);
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("srpc-doctor {}", kVersion));
  bool json = false;
  bool only_problems = false;
  app.add_flag("--json", json, "print JSON");
  app.add_flag("--problems", only_problems, "omit findings of the levels ok and unknown");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
  const Findings findings = examine(this_machine());
  json ? print_json(findings, only_problems) : print_text(findings, only_problems);
  if (findings.worst() == Level::error) return kExitError;
  return findings.worst() == Level::warning ? kExitWarning : 0;
}

}  // namespace
}  // namespace cairn::srpc::doctor

int main(int argc, char** argv) { return cairn::srpc::doctor::run(argc, argv); }
