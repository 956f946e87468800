import type { ReactNode } from "react";
import { useApi } from "../../api/queries";
import type { Gateway } from "../../api/types";
import { t } from "../../i18n";
import { endpointOf, shell } from "../../text/addresses";
import { Code } from "../../ui/Code";
import { Notice } from "../../ui/Status";

interface Props {
  target: { nqn: string; iqn: string };
  volumeId?: string;
}

export function LoopbackNotice({ setting }: { setting: string }): ReactNode {
  return (
    <Notice>
      {t("This service listens on loopback only. For other machines, start the node with:")}{" "}
      <code>--set {setting}=ADDRESS</code>
    </Notice>
  );
}

export function HowToConnect({ target, volumeId }: Props): ReactNode {
  const gateways = useApi<{ gateways: Gateway[] }>("/v1/gateways", { everyMs: 60_000 }).data?.gateways ?? [];
  const gateway = gateways.find((one) => one.state === "serving" && one.nvmf && one.iscsi);
  if (!gateway) return null;
  const [nvme, iscsi] = [endpointOf(gateway.nvmf), endpointOf(gateway.iscsi)];
  // With one path, a host would lose its disk with that node.
  const isMultipath = gateways.length > 1;
  const nvmeLines = [
    isMultipath
      ? shell`nvme connect-all -t tcp -a ${nvme.host} -s ${nvme.port} --ctrl-loss-tmo=-1`
      : shell`nvme connect -t tcp -a ${nvme.host} -s ${nvme.port} -n ${target.nqn}`,
    volumeId && `ls -l /dev/disk/by-id/nvme-uuid.${volumeId.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")}`,
  ];
  const iscsiLines = [
    shell`iscsiadm -m discovery -t sendtargets -p ${iscsi.authority}`,
    isMultipath
      ? shell`iscsiadm -m node -T ${target.iqn} --login`
      : shell`iscsiadm -m node -T ${target.iqn} -p ${iscsi.authority} --login`,
  ];
  return (
    <>
      {nvme.isLoopback && <LoopbackNotice setting="listen.default" />}
      <Code label={t("NVMe over TCP")}>{nvmeLines.filter(Boolean).join("\n")}</Code>
      <Code label={isMultipath ? t("iSCSI; use the device that “multipath -ll” shows") : "iSCSI"}>
        {iscsiLines.join("\n")}
      </Code>
    </>
  );
}
