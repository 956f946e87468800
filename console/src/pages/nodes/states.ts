import type { Device, Node } from "../../api/types";
import { t } from "../../i18n";
import type { Tone } from "../../ui/Status";

export function nodeState(node: Node): [Tone, string] {
  if (node.maintenance) return ["warning", node.state === "up" ? t("In maintenance") : t("Down for maintenance")];
  if (node.state === "suspect") return ["bad", t("Not responding")];
  if (node.state === "down") return ["bad", t("Down")];
  if (node.state === "out") return ["bad", t("Out")];
  if (node.removing) return ["warning", t("Leaving")];
  if (node.draining) return ["warning", t("Draining")];
  return node.demoted ? ["warning", t("Demoted")] : ["good", t("Up")];
}

export function smartState(state: string | undefined): [Tone, string] {
  if (state === "failing") return ["bad", t("Failing")];
  if (state === "warning") return ["warning", t("Wearing out")];
  if (state === "hot") return ["warning", t("Too hot")];
  return state === "ok" ? ["good", t("Passed")] : ["neutral", t("Unknown")];
}

export function deviceState(device: Device): [Tone, string] {
  if (device.state === "missing") return ["bad", t("Missing")];
  if (device.state === "failed") return ["bad", t("Failed")];
  if (device.state === "draining") return ["warning", device.groups > 0 ? t("Draining") : t("Drained")];
  const [tone, smart] = smartState(device.hardware?.smart);
  if (tone === "bad" || tone === "warning") return [tone, smart];
  return device.slow ? ["warning", t("Slow")] : ["good", t("Active")];
}
