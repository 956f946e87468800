// fs nlm list, release.
#include <fmt/format.h>

#include <memory>

#include "base/typed_text.h"
#include "cli/files/file_systems.h"
#include "cli/objects/object_settings.h"

namespace cairn::cli {
namespace {

struct NlmOptions {
  std::string name;
  std::string address;

  std::string path() const { return file_system_path(name) + "/nlm-clients"; }
};

std::string render_nlm_clients(const nlohmann::json& answer, const Style& style) {
  Table table({"CLIENT", "NAME", "MOUNTED", "STATD"});
  for (const nlohmann::json& one : list_of(answer, "clients")) {
    table.add({{text_of(one, "address"), Tone::strong},
               text_of(one, "name"),
               text_of(one, "server"),
               std::string(is_set(one, "statd_confirmed") ? "confirmed" : "unconfirmed")});
  }
  return table.render_or("no NFSv3 client holds locks\n", style);
}

Printed release_nlm_client(const Session& session, const NlmOptions& options) {
  TRY(confirm_if_asking(
      session, fmt::format("Free the locks of {} in file system {}? If it still runs, its programs are not told.",
                           options.address, options.name)));
  return show(session,
              session.client.remove(options.path() + "?address=" + percent_encode(trim_blanks(options.address))),
              saying("freed the locks of {}", "released"));
}

}  // namespace

void add_nlm_commands(CLI::App& fs, Action& chosen) {
  auto* nlm = add_noun(fs, "nlm", "list the NFSv3 clients that use locks, or free the locks of a dead one",
                       "NFSv3 locks have no timeout. They end when their client unlocks or restarts.\n\n"
                       "Examples:\n  cairn fs nlm list projects\n  cairn fs nlm release projects 10.1.0.5");
  const auto options = std::make_shared<NlmOptions>();
  auto* list = nlm->add_subcommand("list", "list the clients that hold locks, or have just used some");
  auto* release = nlm->add_subcommand("release", "free the locks of a client that will not return");
  for (auto* command : {list, release})
    command->add_option("name", options->name, "the file system's name")->required()->type_name("NAME");
  release->add_option("address", options->address, "the client's address")->required()->type_name("ADDRESS");
  on_command(list, chosen,
             [options](Session& s) { return show(s, s.client.get(options->path()), &render_nlm_clients); });
  on_command(release, chosen, [options](Session& s) { return release_nlm_client(s, *options); });
}

}  // namespace cairn::cli
