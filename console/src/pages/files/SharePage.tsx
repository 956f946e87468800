import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { Share } from "../../api/types";
import { href, redirect } from "../../app/route";
import { t } from "../../i18n";
import { endpointOf, shell } from "../../text/addresses";
import { formatUnixNs } from "../../text/format";
import { Action } from "../../ui/Action";
import { Code, Sentence } from "../../ui/Code";
import { ask } from "../../ui/Dialog";
import { Card, Facts, Page } from "../../ui/Page";
import { Badge, Loaded, Notice } from "../../ui/Status";
import { LongTable } from "../../ui/Table";
import { unchangedAt } from "../../ui/unchanged";
import { GROUPS } from "../access/fields";
import { setPassword } from "../access/UserPage";
import { USERS } from "../access/Users";
import { LoopbackNotice } from "../hosts/HowToConnect";

interface Member {
  kind: "user" | "group";
  name: string;
  access: Share["users"][number]["access"];
  has_password?: boolean;
  in_domain?: boolean;
}

function membersOf({ users, groups = [] }: Share): Member[] {
  return [
    ...groups.map((one): Member => ({ ...one, kind: "group", name: one.group })),
    ...users.map((one): Member => ({ ...one, kind: "user", name: one.user })),
  ];
}

function accessNames(): Record<Member["access"], string> {
  return { "read-write": t("Read and write"), "read-only": t("Read only"), admin: t("Full control") };
}

export function aclNames(): Record<NonNullable<Share["acls"]>, string> {
  return { posix: t("POSIX, for all protocols"), windows: t("Windows, only for SMB") };
}

function allow(share: Share, kind: Member["kind"], earlier?: Member): void {
  const isUser = kind === "user";
  const who = { name: "name", label: isUser ? t("User") : t("Group"), suggest: isUser ? USERS : GROUPS };
  ask({
    title: earlier ? t("Edit {name}", { name: earlier.name }) : isUser ? t("Allow user") : t("Allow group"),
    fields: [
      ...(earlier ? [] : [who]),
      { name: "access", label: t("Access"), initial: earlier?.access, options: Object.entries(accessNames()) },
    ],
    requires: earlier && unchangedAt(url`/v1/shares/${share.name}`, share, "users", "groups"),
    submit: earlier ? t("Save") : t("Allow"),
    run: async (values) => {
      const name = earlier?.name ?? values.text("name");
      await post(url`/v1/shares/${share.name}/allow`, { [kind]: name, access: values.text("access") });
      return { done: t("Allowed {name}", { name }) };
    },
  });
}

function revoke(share: Share, { kind, name }: Member): void {
  ask({
    title: t("Revoke {name}?", { name }),
    consequences: [t("Access to this share ends, unless another entry gives it. Files are kept.")],
    submit: t("Revoke"),
    run: async () => {
      const { warnings } = await post<Share>(url`/v1/shares/${share.name}/revoke`, { [kind]: name });
      return { done: t("Revoked {name}", { name }), warnings };
    },
  });
}

function deleteShare({ name }: Share): void {
  ask({
    title: t("Delete share {name}?", { name }),
    consequences: [t("Its SMB clients are disconnected. The file system and its files are kept.")],
    submit: t("Delete"),
    run: async () => {
      await remove(url`/v1/shares/${name}`);
      return { done: t("Deleted {name}", { name }), after: () => redirect("shares") };
    },
  });
}

function Members({ share }: { share: Share }): ReactNode {
  return (
    <Card
      title={t("Users and groups")}
      actions={
        <>
          <Action label={t("Allow user")} icon={Plus} needs="administer" run={() => allow(share, "user")} />
          <Action label={t("Allow group")} icon={Plus} needs="administer" run={() => allow(share, "group")} />
        </>
      }
    >
      <LongTable
        rows={membersOf(share)}
        rowKey={(member) => `${member.kind} ${member.name}`}
        empty={t("No user may connect.")}
        columns={[
          {
            title: t("Name"),
            kind: "name",
            cell: ({ kind, name, has_password, in_domain }) => (
              <>
                <a href={href(`${kind}s`, name)}>{name}</a>
                {kind === "group" && <Badge>{t("Group")}</Badge>}
                {has_password === false && !in_domain && <Badge tone="warning">{t("Needs a password")}</Badge>}
              </>
            ),
          },
          { title: t("Access"), cell: (member) => accessNames()[member.access] },
          {
            title: t("Actions"),
            kind: "actions",
            cell: (member) => (
              <>
                {member.kind === "user" && !member.in_domain && (
                  <Action
                    label={t("Set password")}
                    of={member.name}
                    kind="quiet"
                    needs="administer"
                    run={() => setPassword(member.name)}
                  />
                )}
                <Action
                  label={t("Edit")}
                  of={member.name}
                  kind="quiet"
                  needs="administer"
                  run={() => allow(share, member.kind, member)}
                />
                <Action
                  label={t("Revoke")}
                  of={member.name}
                  kind="quiet danger"
                  needs="administer"
                  run={() => revoke(share, member)}
                />
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}

function HowToMount({ share, address }: { share: Share; address: string }): ReactNode {
  const { host, port, isLoopback } = endpointOf(address);
  const path = `//${host}/${share.name}`;
  const user = share.users[0]?.user ?? "USER";
  return (
    <Card title={t("Connect")}>
      {isLoopback && <LoopbackNotice setting="listen.smb" />}
      {port === "445" && <Code label="Windows">{path.replaceAll("/", "\\")}</Code>}
      <Code label="Linux">{shell`mount -t cifs -o ${`port=${port},user=${user}${share.encrypt ? ",seal" : ""}`} ${path} /mnt`}</Code>
      <Code label="smbclient">{shell`smbclient ${path} -p ${port} -U ${user}`}</Code>
    </Card>
  );
}

export function SharePage({ name }: { name: string }): ReactNode {
  const query = useApi<Share>(url`/v1/shares/${name}`);
  const shown = query.data;
  return (
    <Page
      title={name}
      back={{ href: href("shares"), label: t("SMB shares") }}
      actions={shown && <Action label={t("Delete")} kind="danger" needs="administer" run={() => deleteShare(shown)} />}
    >
      <Loaded query={query}>
        {(share) => (
          <>
            {share.smb?.problem && (
              <Notice tone="bad">
                <Sentence>{share.smb.problem}</Sentence>
              </Notice>
            )}
            <Facts
              facts={[
                [t("File system"), <a href={href("file-systems", share.file_system)}>{share.file_system}</a>],
                [t("Other protocols"), share.profile === "shared" ? t("Read and write") : t("Read only")],
                [t("ACLs"), share.acls && aclNames()[share.acls]],
                [t("Encryption"), share.encrypt ? t("Required") : t("Not required")],
                [t("Created"), formatUnixNs(share.created_unix_ns)],
              ]}
            />
            <Members share={share} />
            {share.smb?.address && <HowToMount share={share} address={share.smb.address} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
