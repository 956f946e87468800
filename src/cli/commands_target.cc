// target create, list, show, update, remove, attach, detach, admit, expel.
#include <fmt/format.h>

#include <memory>
#include <optional>

#include "base/typed_text.h"
#include "cli/commands.h"
#include "cli/host_secret.h"
#include "cli/initiators.h"
#include "cli/noun.h"
#include "cli/volumes/connected_hosts.h"

namespace cairn::cli {
namespace {

std::string volumes_of(const json& target) {
  std::string out;
  for (const auto& volume : list_of(target, "volumes")) {
    out += fmt::format("{}{} ({}{})", out.empty() ? "" : ", ", text_of(volume, "name"), number_of(volume, "number"),
                       is_set(volume, "exclusive") ? ", exclusive" : "");
  }
  return out.empty() ? "-" : out;
}

std::string render_target(const json& target, const Style& style) {
  std::string out =
      fmt::format("target   {}\nNVMe     {}\niSCSI    {}\nvolumes  {}\n", style(Tone::strong, text_of(target, "name")),
                  text_of(target, "nqn"), text_of(target, "iqn"), volumes_of(target));
  out += render_labels(target, 9) + render_connected(target, "session  ");
  const json& hosts = list_of(target, "hosts");
  if (is_set(target, "closed")) {
    out += "closed   only listed hosts may connect, also while the list is empty\n";
  } else if (hosts.empty()) {
    return out + fmt::format(
                     "hosts    root and the node's user on its machine; others need a secret:\n"
                     "         cairn target admit {} HOST --new-secret\n",
                     text_of(target, "name"));
  }
  for (const auto& host : hosts) {
    const bool by_tls = is_set(host, "has_tls_key");
    out += fmt::format("host     {}{}{}{}\n", text_of(host, "name"), by_tls ? ", TLS key" : "",
                       is_set(host, "has_secret") ? ", host secret"
                       : by_tls                   ? ""
                                                  : ", no secret (local root only)",
                       is_set(host, "has_target_secret") ? ", target secret" : "");
  }
  for (const auto& open : list_of(target, "open_elsewhere")) {
    out +=
        style.line(Tone::warning,
                   fmt::format("warning  volume {0} is still reachable through target {1}, which has no access list: "
                               "cairn target detach {1} {0}",
                               text_of(open, "volume"), text_of(open, "target")));
  }
  return out;
}

struct Options {
  uint32_t number = 0;
  bool closed = false;
  // Not given: it stays as it is.
  std::optional<std::string> secret;
  std::optional<std::string> target_secret;
  std::optional<std::string> tls_key;
  bool new_secret = false;
  bool new_tls_key = false;
};

// The printed command can't contain them: the node never tells a secret.
std::string note_of_kept_secrets(const json& target, const std::string& name, const Options& options) {
  for (const auto& host : list_of(target, "hosts")) {
    if (text_of(host, "name") != name) continue;
    if (is_set(host, "has_secret") && !options.new_secret)
      return "\nThe host also needs its secret: add --dhchap-secret below.\n";
    if (is_set(host, "has_tls_key") && !options.new_tls_key)
      return "\nThe host also needs its TLS key: keep its TLS options.\n";
  }
  return "";
}

std::string note_of_listener(const Session& session, const std::string& host) {
  const std::string service = host.starts_with("nqn.") ? "nvmf" : "iscsi";
  // A provisioner may not read the status.
  const json status = session.client.get("/v1/status").value_or(json::object());
  for (const auto& gateway : list_of(status, "gateways")) {
    if (text_of(gateway, "service") != service) continue;
    return note_of_loopback(service == "nvmf" ? "NVMe-oF" : "iSCSI", text_of(gateway, "address"), "listen." + service);
  }
  return "";
}

Printed admit_host(const Session& session, const Noun& noun, const Options& options) {
  SystemRng rng;
  const std::string host(trim_blanks(noun.body().value("host", "")));
  const std::string secret = options.new_secret ? new_host_secret(host, rng) : "";
  const std::string tls_key = options.new_tls_key ? new_tls_key(rng) : "";
  json body = {{"host", host}};
  if (options.new_secret || options.secret) body["secret"] = options.secret.value_or(secret);
  if (options.target_secret) body["target_secret"] = *options.target_secret;
  if (options.new_tls_key || options.tls_key) body["tls_key"] = options.tls_key.value_or(tls_key);
  auto answer = session.client.post(noun.path() + "/admit", body);
  if (answer && session.json) {
    if (options.new_secret) (*answer)["secret"] = secret;
    if (options.new_tls_key) (*answer)["tls_key"] = tls_key;
  }
  auto shown = show(session, answer, &render_target);
  if (!shown || session.json) return shown;
  if (options.new_secret || options.new_tls_key) {
    *shown += note_of_kept_secrets(*answer, host, options) + "\nHost secret (shown only once). Use it on the host:\n" +
              how_to_prove(host, secret, tls_key);
  }
  return *shown + note_of_listener(session, host);
}

Printed detach_volume(Session& session, const Noun& noun) {
  const std::string question = fmt::format("Take volume {} away from them?", noun.body().value("volume", ""));
  TRY(confirm_if_in_use(session, {noun.path()}, question));
  return noun.post("/detach", &render_target)(session);
}

constexpr const char* kTargetFooter =
    "A target exports any number of volumes, both as an NVMe subsystem and as an iSCSI target.\n\n"
    "Examples:\n"
    "  cairn target create db\n"
    "  cairn target attach db vol1\n"
    "  cairn target admit db nqn.2014-08.org.nvmexpress:uuid:... --new-secret      allow only this host\n"
    "  cairn target admit db nqn.2014-08.org.nvmexpress:uuid:... --new-tls-key     the same, with TLS\n"
    "  cairn target admit db iqn.1993-08.org.debian:01:... --secret ...\n\n"
    "A host needs a secret or a TLS key, unless it is root or the node's user on the node's machine, or its\n"
    "network is in volumes.open_networks.\n"
    "A host's name is in its /etc/nvme/hostnqn (NVMe) or /etc/iscsi/initiatorname.iscsi (iSCSI).";

void add_secret_options(CLI::App* admit, const std::shared_ptr<Options>& options) {
  admit->footer("Secrets and keys that are not given stay as they are. An empty one, as in --secret '', is removed.");
  auto* secret = add_text_option(*admit, "--secret", options->secret,
                                 "the host's secret: 12 to 16 characters for iSCSI CHAP, or the output of nvme "
                                 "gen-dhchap-key for NVMe")
                     ->type_name("SECRET");
  add_text_option(*admit, "--target-secret", options->target_secret, "the target's secret, for mutual authentication")
      ->type_name("SECRET");
  admit
      ->add_flag("--new-secret", options->new_secret, "generate the host's secret, and print how to use it on the host")
      ->excludes(secret);
  auto* tls_key = add_text_option(*admit, "--tls-key", options->tls_key,
                                  "require TLS from this NVMe host, with a key from nvme gen-tls-key")
                      ->type_name("KEY");
  admit->add_flag("--new-tls-key", options->new_tls_key, "generate a TLS key, and print how to use it on the host")
      ->excludes(tls_key);
}

}  // namespace

std::string render_targets(const json& answer, const Style& style) {
  Table table({"TARGET", "HOSTS", "VOLUMES"});
  for (const auto& target : list_of(answer, "targets")) {
    const size_t hosts = list_of(target, "hosts").size();
    table.add({{text_of(target, "name"), Tone::strong},
               hosts == 0 && !is_set(target, "closed") ? std::string("local root") : std::to_string(hosts),
               volumes_of(target)});
  }
  return table.render_or("no targets; one is created with the first volume, or with: cairn target create NAME\n",
                         style);
}

void add_target_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "target", "/v1/targets", "the target's name",
                  "manage NVMe subsystems, iSCSI targets and their host access lists", kTargetFooter);

  // Options are written by the parser after this function has returned, so their values live with the callbacks.
  const auto options = std::make_shared<Options>();
  const auto add_named = [&](const char* command, const char* help, Action action) {
    return noun.add_named(command, help, std::move(action), "target", "TARGET");
  };
  const auto add_volume = [&](CLI::App* sub) {
    add_member_option(*sub, "volume", noun.body(), "volume", "the volume's name")->required()->type_name("VOLUME");
  };
  const auto add_host = [&](CLI::App* sub) {
    add_member_option(*sub, "host", noun.body(), "host", "the host's NQN or IQN")->required()->type_name("HOST");
  };

  noun.add("list", "list all targets with their volumes", noun.list(&render_targets));

  constexpr const char* kClosedHelp = "refuse all hosts while the access list is empty";
  auto* create = add_named("create", "create a target", noun.create(&render_target));
  add_member_flag(*create, "--closed", noun.body(), "closed", kClosedHelp);

  auto* update = add_named("update", "close a target, or open it", [noun, options](Session& s) {
    return show(s, s.client.post(noun.path() + "/update", json{{"closed", options->closed}}), &render_target);
  });
  update
      ->add_flag("--closed,!--open", options->closed,
                 fmt::format("{}, or allow root on the node's machine", kClosedHelp))
      ->required();

  add_named("show", "show a target, its access list and the connected hosts", noun.get(&render_target));
  add_named("remove", "remove a target; its volumes are kept", [noun](Session& s) -> Printed {
    TRY(confirm_if_in_use(s, {noun.path()}, fmt::format("Remove target {}?", noun.name())));
    return noun.remove(saying("removed target {}", "deleted"))(s);
  });

  auto* attach = add_named("attach", "export a volume on a target; a volume may be on several targets",
                           [noun, options](Session& s) {
                             noun.body()["number"] = options->number;
                             return noun.post("/attach", &render_target)(s);
                           });
  add_volume(attach);
  attach
      ->add_option("--number", options->number,
                   "the NVMe namespace ID, from 1 (LUN 0) to 1024; default: the volume's previous one, else the lowest "
                   "that no volume has had recently")
      ->type_name("N");
  add_member_flag(*attach, "--exclusive", noun.body(), "exclusive",
                  "fail if the volume is on another target, and keep it off all others");

  auto* detach = add_named("detach", "stop exporting a volume on a target; hosts lose access at once",
                           [noun](Session& s) { return detach_volume(s, noun); });
  add_volume(detach);

  auto* admit = add_named(
      "admit", "allow a host to use a target, or change its secrets; once a host is listed, unlisted hosts are refused",
      [noun, options](Session& s) { return admit_host(s, noun, *options); });
  add_host(admit);
  add_secret_options(admit, options);

  auto* expel = add_named("expel", "revoke a host's access; revoking the last one closes the target",
                          noun.post("/expel", &render_target));
  add_host(expel);
}

}  // namespace cairn::cli
