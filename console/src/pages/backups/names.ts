import { t } from "../../i18n";

/** Job reports have more kinds, which keep the API's names. */
export function kindName(kind: string): string {
  const names: Record<string, string> = {
    volume: t("Volume"),
    file_system: t("File system"),
    bucket: t("Bucket"),
    configuration: t("Configuration"),
  };
  return names[kind] ?? kind.replaceAll("_", " ");
}

export function sourceName({ kind, name }: { kind: string; name: string }): string {
  return kind === "configuration" ? kindName(kind) : name;
}
