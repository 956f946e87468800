import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post } from "../../api/client";
import { useApi } from "../../api/queries";
import type { Self } from "../../api/types";
import { logOut } from "../../app/session";
import { t } from "../../i18n";
import { Action } from "../../ui/Action";
import { ask } from "../../ui/Dialog";
import { Card, Facts, Page } from "../../ui/Page";
import { Loaded } from "../../ui/Status";
import { newPassword, passwordFields } from "./fields";
import { createKey, KeyTable } from "./Keys";
import { roleName } from "./Tokens";

function changePassword(): void {
  ask({
    title: t("Change password"),
    about: t("It also applies to SMB. All your sessions end; your access keys keep working."),
    fields: [{ name: "current", label: t("Current password"), kind: "password" }, ...passwordFields(t("New password"))],
    submit: t("Save"),
    run: async (values) => {
      await post("/v1/self/password", { password: values.exact("current"), new_password: newPassword(values) });
      await logOut(t("Log in with your new password."));
      return { done: t("Saved") };
    },
  });
}

export function MyAccount(): ReactNode {
  const query = useApi<Self>("/v1/self");
  const isLocal = query.data && !query.data.provider;
  return (
    <Page title={t("My account")} actions={isLocal && <Action label={t("Change password")} run={changePassword} />}>
      <Loaded query={query}>
        {(self) => (
          <Facts
            facts={[
              [t("User"), self.user],
              [t("Display name"), self.display_name],
              [t("Identity provider"), self.provider],
              [t("Role"), self.role !== "none" && roleName(self.role)],
              [t("Groups"), self.groups.join(", ")],
              [t("Named policies"), self.policies.join(", ")],
            ]}
          />
        )}
      </Loaded>
      <Card
        title={t("My access keys")}
        about={t("For S3 and Swift clients. The object browser also needs one, without a policy.")}
        actions={<Action label={t("Create key")} icon={Plus} kind="primary" run={() => createKey({ own: true })} />}
      >
        <KeyTable own />
      </Card>
    </Page>
  );
}
