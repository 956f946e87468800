import type { ReactNode } from "react";
import { currentSession } from "../../app/session";
import { t } from "../../i18n";
import { shell } from "../../text/addresses";
import { Code } from "../../ui/Code";
import { s3Origin } from "../objects/links";

export function KeySecret({ accessKey, secretKey }: { accessKey: string; secretKey: string }): ReactNode {
  const lines = [
    shell`export AWS_ACCESS_KEY_ID=${accessKey}`,
    shell`export AWS_SECRET_ACCESS_KEY=${secretKey}`,
    shell`export AWS_DEFAULT_REGION=${currentSession().s3.region}`,
    shell`aws --endpoint-url ${s3Origin()} s3 ls`,
  ];
  return (
    <>
      <Code label={t("Access key")}>{accessKey}</Code>
      <Code label={t("Secret key (shown only once)")}>{secretKey}</Code>
      <Code label={t("Try it")}>{lines.join("\n")}</Code>
    </>
  );
}
