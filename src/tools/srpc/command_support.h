// What srpc-perf's subcommands have in common.
#pragma once

#include <expected>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "base/status.h"
#include "reactor/address.h"
#include "tools/srpc/exit_code.h"
#include "tools/srpc/perf_commands.h"

namespace cairn::srpc::tools {

inline constexpr const char* kPerfProgram = "srpc-perf";

// A server as the command line names it, on a reactor of its own.
Result<Address> resolve_address(const std::string& text);
// Every combination, in the order of ways, sizes, depths; `each` sees it at once.
using Results = std::expected<std::vector<Measured>, Failure>;
Results measure_all(const ClientPlan& plan, const Address& server, const std::function<void(const Measured&)>& each);
// At once, also into a pipe: a measurement takes long enough for somebody to wonder.
void print_line(const std::string& line);
bool write_file(const std::filesystem::path& path, const std::string& content);

}  // namespace cairn::srpc::tools
