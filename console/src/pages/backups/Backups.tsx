import type { ReactNode } from "react";
import { href, useRoute } from "../../app/route";
import { t } from "../../i18n";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { BackupPage } from "./BackupPage";
import { Coverage, OffSiteCard } from "./Coverage";
import { backUp } from "./jobActions";
import { JobPage, Jobs } from "./Jobs";
import { RemotePage, Remotes } from "./Remotes";
import { ReplicationList } from "./Replication";
import { Schedules } from "./Schedules";

function Summary(): ReactNode {
  return (
    <>
      <OffSiteCard />
      <Remotes />
      <Schedules />
    </>
  );
}

const TABS = [
  { path: "summary", label: "Summary", content: Summary },
  { path: "coverage", label: "Coverage", content: Coverage },
  { path: "jobs", label: "Jobs", content: Jobs },
  { path: "replication", label: "Replication", content: ReplicationList },
] as const;

/** At backups/TAB, backups/jobs/JOB and backups/remotes/REMOTE[/BACKUP[/DIRECTORY...]]. */
export function Backups(): ReactNode {
  const [, path, name, backup, ...directory] = useRoute();
  if (path === "jobs" && name) return <JobPage id={name} />;
  if (path === "remotes" && name) {
    return backup ? <BackupPage remote={name} id={backup} directory={directory} /> : <RemotePage name={name} />;
  }
  const current = TABS.find((tab) => tab.path === path) ?? TABS[0];
  return (
    <Page
      title={t("Backups")}
      actions={<Action label={t("Back up now")} kind="primary" needs="operate" run={backUp} />}
    >
      <nav className="tabs" aria-label={t("Backups")}>
        {TABS.map((tab) => (
          <a key={tab.path} href={href("backups", tab.path)} aria-current={tab === current ? "page" : undefined}>
            {t(tab.label)}
          </a>
        ))}
      </nav>
      <current.content />
    </Page>
  );
}
