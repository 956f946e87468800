import { Download, Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post } from "../../../api/client";
import { useHealth } from "../../../api/queries";
import type { NewClientKey } from "../../../api/types";
import { t } from "../../../i18n";
import { shell } from "../../../text/addresses";
import { Action } from "../../../ui/Action";
import { Code } from "../../../ui/Code";
import { ask, warningsOf } from "../../../ui/Dialog";
import { saveFile } from "../../../ui/download";
import type { FieldSpec } from "../../../ui/Field";
import { validityField, validSeconds } from "../fields";
import { anyNode, mountCommand, serveCommand } from "./commands";

function Secret({ created }: { created: NewClientKey }): ReactNode {
  const keyFile = `${created.name}.key`;
  const connection = { node: anyNode(useHealth().data), keyFile, readOnly: created.read_only };
  const key = created.key.trim();
  return (
    <>
      <Code label={t("Client key (shown only once)")}>{key}</Code>
      <div>
        <Action
          label={t("Download")}
          icon={Download}
          run={() => saveFile(keyFile, `${key}\n`, "application/octet-stream")}
        />
      </div>
      <Code label={t("Save it on the client, for its owner only")}>{shell`chmod 600 ${keyFile}`}</Code>
      {created.file_systems.map((name) => (
        <Code key={name} label={`FUSE: ${name}`}>
          {mountCommand(name, connection)}
        </Code>
      ))}
      {created.volumes.map((name) => (
        <Code key={name} label={`QEMU: ${name}`}>
          {serveCommand(name, connection)}
        </Code>
      ))}
    </>
  );
}

/** What the form begins with. */
interface Props {
  system?: string;
  volume?: string;
}

function createClientKey({ system, volume }: Props): void {
  const namesField = (member: string, path: string, label: string, initial?: string): FieldSpec => ({
    name: member,
    label,
    initial,
    hint: t("Separate several names with commas."),
    suggest: { path, member },
    shown: (values) => values.text("kind") === member,
  });
  ask({
    title: t("Create client key"),
    about: t("It opens only what you name here. Within a file system, it has the rights of root."),
    fields: [
      { name: "name", label: t("Name") },
      {
        name: "kind",
        label: t("Used for"),
        initial: volume ? "volumes" : "file_systems",
        options: [
          ["file_systems", t("File systems")],
          ["volumes", t("Volumes")],
        ],
      },
      namesField("file_systems", "/v1/file-systems", t("File systems"), system),
      namesField("volumes", "/v1/volumes", t("Volumes"), volume),
      { name: "read_only", kind: "checkbox", label: t("Read only") },
      validityField(),
    ],
    submit: t("Create"),
    run: async (values) => {
      const kind = values.text("kind");
      const created = await post<NewClientKey>("/v1/client-keys", {
        name: values.text("name"),
        [kind]: values.list(kind),
        read_only: values.flag("read_only"),
        valid_seconds: validSeconds(values),
      });
      return {
        done: t("Created {name}", { name: created.name }),
        warnings: warningsOf(created),
        details: <Secret created={created} />,
      };
    },
  });
}

export function CreateClientKey({ kind, ...initial }: Props & { kind?: "primary" }): ReactNode {
  return (
    <Action
      label={t("Create client key")}
      icon={Plus}
      kind={kind}
      needs="administer"
      run={() => createClientKey(initial)}
    />
  );
}
