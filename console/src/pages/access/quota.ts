import { get } from "../../api/client";
import { t } from "../../i18n";
import { exactBytes } from "../../text/format";
import { ask } from "../../ui/Dialog";
import { postEdits, unchanged } from "../../ui/unchanged";

/** Users, buckets and file systems have a limit on bytes, and one on the number of their `items`. */
export function askForQuota(
  path: string,
  bytes: number | null,
  items: { name: string; label: string; limit: number | null },
): void {
  ask({
    title: t("Set quota"),
    about: t("An empty field means no limit."),
    fields: [
      { name: "bytes", label: t("Size"), initial: exactBytes(bytes), optional: true, placeholder: "500GiB" },
      { name: "items", label: items.label, initial: String(items.limit ?? ""), optional: true },
    ],
    requires: unchanged([bytes, items.limit], async () => {
      const { quota } = await get<{ quota: Record<string, number | null> }>(path);
      return [quota.bytes, quota[items.name]];
    }),
    submit: t("Save"),
    run: async (values) => {
      await postEdits(`${path}/quota`, values, (from) => ({
        bytes: from.size("bytes"),
        [items.name]: from.count("items"),
      }));
      return { done: t("Saved") };
    },
  });
}
