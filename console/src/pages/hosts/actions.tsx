import { get, post, remove, url } from "../../api/client";
import type { Target, Volume } from "../../api/types";
import { navigate, redirect } from "../../app/route";
import { t } from "../../i18n";
import { shell } from "../../text/addresses";
import { Code } from "../../ui/Code";
import { ask, reserveDialog } from "../../ui/Dialog";
import type { FieldSpec } from "../../ui/Field";
import { unchangedAt } from "../../ui/unchanged";
import { inUseBy, TARGETS, VOLUMES } from "../volumes/actions";
import { newChapSecret, newNvmeSecret } from "./secrets";

function closedField(initial: boolean): FieldSpec {
  return {
    name: "closed",
    kind: "checkbox",
    label: t("Closed"),
    initial,
    hint: t("Refuses all hosts while none is allowed. Otherwise root on a node may connect then."),
  };
}

export function createTarget(): void {
  ask({
    title: t("Create target"),
    fields: [{ name: "name", label: t("Name") }, closedField(true)],
    submit: t("Create"),
    run: async (values) => {
      const { name } = await post<Target>("/v1/targets", { name: values.text("name"), closed: values.flag("closed") });
      return { done: t("Created {name}", { name }), after: () => navigate("hosts", name) };
    },
  });
}

export function editTarget(target: Target): void {
  ask({
    title: t("Edit {name}", { name: target.name }),
    fields: [closedField(target.closed ?? false)],
    requires: unchangedAt(url`/v1/targets/${target.name}?brief=true`, target, "closed"),
    submit: t("Save"),
    run: async (values) => {
      await post(url`/v1/targets/${target.name}/update`, { closed: values.flag("closed") });
      return { done: t("Saved") };
    },
  });
}

const current = (name: string): Promise<Target> => get(url`/v1/targets/${name}?brief=true`);

export async function deleteTarget({ name }: Target): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Delete target {name}?", { name }),
    consequences: [
      t("Its hosts lose their disks at once, and their secrets are deleted. The volumes are kept."),
      inUseBy(await current(name)),
    ],
    submit: t("Delete"),
    run: async () => {
      await remove(url`/v1/targets/${name}`);
      return { done: t("Deleted {name}", { name }), after: () => redirect("hosts") };
    },
  });
}

function secretUse(host: string, secret: string): string {
  if (host.startsWith("nqn.")) return shell`nvme connect ... --hostnqn=${host} --dhchap-secret=${secret}`;
  const settings = { authmethod: "CHAP", username: host, password: secret };
  const lines = Object.entries(settings).map(([name, value]) => `node.session.auth.${name} = ${value}`);
  return ["# /etc/iscsi/iscsid.conf", ...lines].join("\n");
}

export function allowHost(target: Target): void {
  const isOpen = target.hosts.length === 0 && !target.closed;
  ask({
    title: t("Allow host"),
    about: isOpen ? t("From then on only allowed hosts may use this target. All others are disconnected.") : undefined,
    fields: [
      {
        name: "host",
        label: t("NQN or IQN"),
        hint: t("On the host, it is in /etc/nvme/hostnqn or /etc/iscsi/initiatorname.iscsi."),
      },
      {
        name: "secret",
        kind: "checkbox",
        label: t("Create a secret"),
        initial: true,
        hint: t("A host on another machine needs one, unless it is in an open network. It replaces an earlier one."),
      },
    ],
    submit: t("Allow"),
    run: async (values) => {
      const host = values.text("host").replace(/^InitiatorName=/, "");
      const newSecret = host.startsWith("nqn.") ? newNvmeSecret : newChapSecret;
      const secret = values.flag("secret") ? newSecret() : undefined;
      await post(url`/v1/targets/${target.name}/admit`, { host, secret });
      return {
        done: t("Allowed {name}", { name: host }),
        details: secret && <Code label={t("Host secret (shown only once)")}>{secretUse(host, secret)}</Code>,
      };
    },
  });
}

export function revokeHost(target: Target, host: string): void {
  ask({
    title: t("Revoke {name}?", { name: host }),
    consequences: [t("The host loses the volumes of this target at once, and its secret is deleted.")],
    submit: t("Revoke"),
    run: async () => {
      await post(url`/v1/targets/${target.name}/expel`, { host });
      return { done: t("Revoked {name}", { name: host }) };
    },
  });
}

/** Asks for whichever of the two is not given. */
export function attach({ target, volume }: { target?: Target; volume?: Volume }): void {
  ask({
    title: t("Attach"),
    fields: [
      volume
        ? { name: "target", label: t("Target"), suggest: TARGETS }
        : { name: "volume", label: t("Volume"), suggest: VOLUMES },
      {
        name: "exclusive",
        kind: "checkbox",
        label: t("Exclusive"),
        hint: t("Keeps the volume off all other targets."),
      },
    ],
    submit: t("Attach"),
    run: async (values) => {
      await post(url`/v1/targets/${target?.name ?? values.text("target")}/attach`, {
        volume: volume ? `id:${volume.id}` : values.text("volume"),
        exclusive: values.flag("exclusive"),
      });
      return { done: t("Attached") };
    },
  });
}

export async function detach(target: string, volume: Volume): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Detach {name} from {target}?", { name: volume.name, target }),
    consequences: [
      t("The hosts of this target lose the disk at once. Its data is kept."),
      inUseBy(await current(target)),
    ],
    submit: t("Detach"),
    run: async () => {
      await post(url`/v1/targets/${target}/detach`, { volume: `id:${volume.id}` });
      return { done: t("Detached") };
    },
  });
}
