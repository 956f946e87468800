import { FolderOpen } from "lucide-react";
import type { ReactNode } from "react";
import { useApi } from "../../api/queries";
import type { BucketDetails } from "../../api/types";
import { href, navigate } from "../../app/route";
import { currentSession } from "../../app/session";
import { t } from "../../i18n";
import { endpointOf, shell } from "../../text/addresses";
import { formatBytes, formatNumber, formatUnixNs, formatUse } from "../../text/format";
import { Action } from "../../ui/Action";
import { Code, Sentence } from "../../ui/Code";
import { Card, Facts, Page } from "../../ui/Page";
import { Loaded, Meter, Notice } from "../../ui/Status";
import { Policy } from "../access/Policy";
import { askForQuota } from "../access/quota";
import { ReplicationCard } from "../backups/Replication";
import { LoopbackNotice } from "../hosts/HowToConnect";
import { s3Origin } from "../objects/links";
import * as actions from "./actions";

function Conversion({ bucket: { conversion, pool, usage } }: { bucket: BucketDetails }): ReactNode {
  if (!conversion || conversion.finished) return null;
  const title = t("Moving to pool {name}", { name: pool });
  return (
    <Card title={title}>
      <Meter label={title} share={conversion.visited_versions / (usage?.versions ?? 0)} isProgress />
      <p className="muted">{t("{size} copied", { size: formatBytes(conversion.moved_bytes) })}</p>
      {conversion.obstacle && (
        <Notice tone="warning">
          <Sentence>{conversion.obstacle}</Sentence>
        </Notice>
      )}
    </Card>
  );
}

function HowToConnect({ name }: { name: string }): ReactNode {
  const { address, public_host, region } = currentSession().s3;
  const origin = s3Origin();
  const aws = [
    shell`export AWS_ACCESS_KEY_ID=KEY AWS_SECRET_ACCESS_KEY=SECRET AWS_DEFAULT_REGION=${region}`,
    shell`aws --endpoint-url ${origin} s3 ls ${`s3://${name}`}`,
  ];
  const rclone = [
    shell`rclone config create cairn s3 provider=Other endpoint=${origin} access_key_id=KEY secret_access_key=SECRET`,
    shell`rclone ls ${`cairn:${name}`}`,
  ];
  return (
    <Card title={t("Connect")}>
      {!public_host && endpointOf(address).isLoopback && <LoopbackNotice setting="listen.s3" />}
      <Code label="AWS CLI">{aws.join("\n")}</Code>
      <Code label="rclone">{rclone.join("\n")}</Code>
    </Card>
  );
}

function Details({ bucket }: { bucket: BucketDetails }): ReactNode {
  const { name, usage, quota, incomplete_uploads: uploads } = bucket;
  const example = {
    Effect: "Allow",
    Principal: { AWS: "arn:aws:iam:::user/USER" },
    Action: ["s3:ListBucket", "s3:GetObject", "s3:GetObjectVersion"],
    Resource: [`arn:aws:s3:::${name}`, `arn:aws:s3:::${name}/*`],
  };
  return (
    <>
      <Facts
        facts={[
          [t("Objects"), usage && formatUse(usage.objects, quota.objects, formatNumber)],
          [t("Space used"), usage && formatUse(usage.version_bytes, quota.bytes, formatBytes)],
          [
            t("Earlier versions"),
            usage && usage.versions > usage.objects && formatNumber(usage.versions - usage.objects),
          ],
          [
            t("Incomplete uploads"),
            uploads && uploads.count > 0 && `${formatNumber(uploads.count)}, ${formatBytes(uploads.bytes)}`,
          ],
          [t("Owner"), <a href={href("users", bucket.user)}>{bucket.user}</a>],
          [t("Pool"), bucket.pool],
          [t("Versioning"), { off: t("Off"), enabled: t("On"), suspended: t("Suspended") }[bucket.versioning]],
          [t("Object lock"), bucket.object_lock.enabled && t("On")],
          [t("Encryption"), bucket.encryption.mode !== "none" && bucket.encryption.mode.toUpperCase()],
          [t("Created"), formatUnixNs(bucket.created_unix_ns)],
        ]}
      />
      <Conversion bucket={bucket} />
      <ReplicationCard bucket={name} />
      <Policy path={actions.pathOf(name)} exists={bucket.has_policy} example={example} />
      <HowToConnect name={name} />
    </>
  );
}

export function BucketPage({ name }: { name: string }): ReactNode {
  const path = actions.pathOf(name);
  const query = useApi<BucketDetails>(path);
  const bucket = query.data;
  const buttons = bucket && (
    <>
      <Action
        label={t("Browse objects")}
        icon={FolderOpen}
        kind="primary"
        needs="objects"
        run={() => navigate("objects", name)}
      />
      <Action label={t("Versioning")} needs="administer" run={() => actions.setVersioning(bucket)} />
      <Action
        label={t("Set quota")}
        needs="operate"
        run={() =>
          askForQuota(path, bucket.quota.bytes, { name: "objects", label: t("Objects"), limit: bucket.quota.objects })
        }
      />
      <Action label={t("Change owner")} needs="administer" run={() => actions.changeOwner(bucket)} />
      <Action label={t("Change pool")} needs="operate" run={() => actions.changePool(bucket)} />
      <Action label={t("Delete")} kind="danger" needs="administer" run={() => actions.deleteBucket(bucket)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("buckets"), label: t("Buckets") }} actions={buttons}>
      <Loaded query={query}>{(found) => <Details bucket={found} />}</Loaded>
    </Page>
  );
}
