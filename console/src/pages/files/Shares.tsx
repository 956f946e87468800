import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post } from "../../api/client";
import type { Share } from "../../api/types";
import { href, navigate } from "../../app/route";
import { t } from "../../i18n";
import { formatNumber } from "../../text/format";
import { Action } from "../../ui/Action";
import { ask } from "../../ui/Dialog";
import { Page } from "../../ui/Page";
import { PagedTable } from "../../ui/Table";
import { USERS } from "../access/Users";
import { aclNames } from "./SharePage";

function createShare(): void {
  ask({
    title: t("Create share"),
    fields: [
      { name: "name", label: t("Name") },
      { name: "file_system", label: t("File system"), suggest: { path: "/v1/file-systems", member: "file_systems" } },
      {
        name: "user",
        label: t("User"),
        optional: true,
        suggest: USERS,
        hint: t("You can allow more users afterwards."),
      },
      {
        name: "acls",
        label: t("ACLs"),
        options: [["", t("Automatic")], ...Object.entries(aclNames())],
        hint: t("Automatic prefers POSIX, unless the share is SMB only or the file system has Windows ACLs."),
      },
      { name: "encrypt", kind: "checkbox", label: t("Require encryption") },
      {
        name: "smb_only",
        kind: "checkbox",
        label: t("SMB only"),
        hint: t("Faster, because clients may cache. NFS and FUSE can then only read."),
      },
    ],
    submit: t("Create"),
    run: async (values) => {
      const { name } = await post<Share>("/v1/shares", {
        name: values.text("name"),
        file_system: values.text("file_system"),
        users: values.text("user") ? [values.text("user")] : [],
        acls: values.optional("acls"),
        encrypt: values.flag("encrypt"),
        profile: values.flag("smb_only") ? "smb-only" : "shared",
      });
      return { done: t("Created {name}", { name }), after: () => navigate("shares", name) };
    },
  });
}

export function Shares(): ReactNode {
  return (
    <Page
      title={t("SMB shares")}
      about={t("File systems for Windows and macOS.")}
      actions={<Action label={t("Create share")} icon={Plus} kind="primary" needs="administer" run={createShare} />}
    >
      <div className="card">
        <PagedTable<Share>
          path="/v1/shares"
          member="shares"
          searchable
          rowKey={(share) => share.name}
          empty={t("There are no shares yet.")}
          columns={[
            { title: t("Name"), kind: "name", cell: ({ name }) => <a href={href("shares", name)}>{name}</a> },
            { title: t("File system"), kind: "name", cell: (share) => share.file_system },
            { title: t("Users"), kind: "number", cell: (share) => formatNumber(share.users.length) },
            { title: t("Encryption"), cell: (share) => (share.encrypt ? t("Required") : t("Not required")) },
          ]}
        />
      </div>
    </Page>
  );
}
