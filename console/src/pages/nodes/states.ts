import type { Device, Node } from "../../api/types";
import { t } from "../../i18n";
import type { Tone } from "../../ui/Status";

export function nodeState(node: Node): [Tone, string] {
  if (node.state === "suspect") return ["bad", t("Not responding")];
  if (node.state === "down") return ["bad", t("Down")];
  if (node.state === "out") return ["bad", t("Out")];
  if (node.removing) return ["warning", t("Leaving")];
  if (node.draining) return ["warning", t("Draining")];
  return node.demoted ? ["warning", t("Demoted")] : ["good", t("Up")];
}

export function deviceState(device: Device): [Tone, string] {
  if (device.state === "missing") return ["bad", t("Missing")];
  if (device.state === "failed") return ["bad", t("Failed")];
  if (device.state === "draining") return ["warning", device.groups > 0 ? t("Draining") : t("Drained")];
  return device.slow ? ["warning", t("Slow")] : ["good", t("Active")];
}
