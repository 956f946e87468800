// device encrypt.
#include <fmt/format.h>

#include <memory>

#include "cli/encryption/commands.h"
#include "cli/encryption/luks_device.h"

namespace cairn::cli {
namespace {

Failure luks_failure(const Error& error) {
  Failure failure{Exit::error, std::string(errc_name(error.code())), error.message()};
  if (error.code() == Errc::invalid_argument) failure.exit = Exit::usage;
  if (error.code() == Errc::not_found) failure.exit = Exit::not_found;
  if (error.code() == Errc::already_exists) failure.exit = Exit::conflict;
  return failure;
}

std::string render_encrypted_device(const json& answer, const Style& style) {
  std::string out = fmt::format("{} can be encrypted; nothing was changed\n", text_of(answer, "device"));
  if (answer.contains("path")) {
    out = fmt::format(
        "encrypted {0} as {1}\n\nRecovery key (shown only once; keep it outside the cluster):\n  {2}\n\n"
        "To use it: cairn device add {1}\n",
        text_of(answer, "device"), text_of(answer, "path"), style(Tone::strong, text_of(answer, "recovery_key")));
  }
  for (const json& warning : list_of(answer, "warnings"))
    out += style.line(Tone::warning, "warning  " + warning.get<std::string>());
  return out;
}

Printed encrypt_device(const Session& session, const LuksDevice::Options& options, bool dry_run) {
  LuksDevice device(options);
  if (const Result<void> checked = device.check(); !checked) return luks_failure(checked.error());
  json answer = {{"device", options.device}, {"warnings", device.boot_warnings()}};
  if (!dry_run) {
    if (const Result<void> created = device.create(); !created) return luks_failure(created.error());
    answer["path"] = device.path();
    answer["uuid"] = device.uuid();
    answer["recovery_key"] = device.recovery_key();
  }
  return show(session, answer, &render_encrypted_device);
}

}  // namespace

void add_device_encrypt_command(CLI::App& device, Action& chosen) {
  auto* command =
      device.add_subcommand("encrypt", "prepare a blank block device of this machine with LUKS2; needs root");
  command->footer("Example:\n  cairn device encrypt /dev/sdb --tang http://tang1 --thumbprint THUMBPRINT");
  const auto options = std::make_shared<LuksDevice::Options>();
  const auto dry_run = std::make_shared<bool>(false);
  UnlockMethod& unlock = options->unlock;
  command->add_option("path", options->device, "the blank device")->required()->type_name("PATH");
  command->add_option("--tang", unlock.tang_urls, "unlock it with this Tang server; repeat it, and any one suffices")
      ->allow_extra_args(false)
      ->type_name("URL");
  command->add_option("--thumbprint", unlock.thumbprints, "what tang-show-keys prints; one for each --tang")
      ->allow_extra_args(false);
  command->add_flag("--tpm2", unlock.tpm2, "unlock it with this machine's TPM");
  command->add_option("--key-file", unlock.key_file, "unlock it with this file, which is created if it is missing")
      ->type_name("FILE");
  command->add_option("--name", options->name, "its name in /dev/mapper (cairn- and the start of its UUID)");
  command->add_option("--owner", options->owner, "who may open the mapping (cairn, or root if there is no such user)")
      ->type_name("USER");
  command->add_flag("--dry-run", *dry_run, "only test the device and the Tang servers or the TPM");
  on_command(command, chosen, [options, dry_run, program = device.get_parent()](Session& s) -> Printed {
    if (program->count("--endpoint") == 0) return encrypt_device(s, *options, *dry_run);
    return wrong_usage("run this on the machine that has the device, without --endpoint");
  });
}

}  // namespace cairn::cli
