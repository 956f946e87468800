#include "tools/srpc/command_support.h"

#include <fmt/format.h>

#include <cstdio>
#include <fstream>
#include <utility>

#include "srpc/reactor_host.h"
#include "tools/srpc/target.h"

namespace cairn::srpc::tools {

Result<Address> resolve_address(const std::string& text) {
  TRY(auto host, ReactorHost::create({.mode = Mode::economy, .memory = size_t{2} << 20}));
  return find_server(*host, text, kPerfPort);
}

Results measure_all(const ClientPlan& plan, const Address& server, const std::function<void(const Measured&)>& each) {
  std::vector<Measured> all;
  for (const Way way : plan.ways) {
    for (const size_t size : plan.sizes) {
      for (const uint32_t depth : plan.depths) {
        Workload workload = plan.workload;
        workload.way = way;
        workload.size = size;
        workload.depth = depth;
        workload.keys = keys_of(plan.keys);
        auto measured = measure(server, workload);
        if (!measured) return std::unexpected(std::move(measured).error());
        each(*measured);
        all.push_back(*std::move(measured));
      }
    }
  }
  return all;
}

void print_line(const std::string& line) {
  fmt::print("{}\n", line);
  std::fflush(stdout);
}

bool write_file(const std::filesystem::path& path, const std::string& content) {
  std::ofstream out(path, std::ios::binary | std::ios::trunc);
  out << content;
  out.close();
  return out.good();
}

}  // namespace cairn::srpc::tools
