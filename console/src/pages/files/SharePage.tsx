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
import { setPassword } from "../access/UserPage";
import { USERS } from "../access/Users";
import { LoopbackNotice } from "../hosts/HowToConnect";

type Member = Share["users"][number];

function accessNames(): Record<Member["access"], string> {
  return { "read-write": t("Read and write"), "read-only": t("Read only"), admin: t("Full control") };
}

function allowUser(share: Share, earlier?: Member): void {
  ask({
    title: earlier ? t("Edit {name}", { name: earlier.user }) : t("Allow user"),
    fields: [
      ...(earlier ? [] : [{ name: "user", label: t("User"), suggest: USERS }]),
      { name: "access", label: t("Access"), initial: earlier?.access, options: Object.entries(accessNames()) },
    ],
    submit: earlier ? t("Save") : t("Allow"),
    run: async (values) => {
      const user = earlier?.user ?? values.text("user");
      await post(url`/v1/shares/${share.name}/allow`, { user, access: values.text("access") });
      return { done: t("Allowed {name}", { name: user }) };
    },
  });
}

function revokeUser(share: Share, user: string): void {
  ask({
    title: t("Revoke {name}?", { name: user }),
    consequences: [t("The user loses access to this share. Their files are kept.")],
    submit: t("Revoke"),
    run: async () => {
      await post(url`/v1/shares/${share.name}/revoke`, { user });
      return { done: t("Revoked {name}", { name: user }) };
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
      title={t("Users")}
      actions={<Action label={t("Allow user")} icon={Plus} needs="administer" run={() => allowUser(share)} />}
    >
      <LongTable
        rows={share.users}
        rowKey={(member) => member.user}
        empty={t("No user may connect.")}
        columns={[
          {
            title: t("User"),
            kind: "name",
            cell: ({ user, has_password }) => (
              <>
                <a href={href("users", user)}>{user}</a>
                {!has_password && <Badge tone="warning">{t("Needs a password")}</Badge>}
              </>
            ),
          },
          { title: t("Access"), cell: (member) => accessNames()[member.access] },
          {
            title: t("Actions"),
            kind: "actions",
            cell: (member) => (
              <>
                <Action
                  label={t("Set SMB password")}
                  of={member.user}
                  kind="quiet"
                  needs="administer"
                  run={() => setPassword(member.user)}
                />
                <Action
                  label={t("Edit")}
                  of={member.user}
                  kind="quiet"
                  needs="administer"
                  run={() => allowUser(share, member)}
                />
                <Action
                  label={t("Revoke")}
                  of={member.user}
                  kind="quiet danger"
                  needs="administer"
                  run={() => revokeUser(share, member.user)}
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
