import { Languages, Moon, Sun } from "lucide-react";
import type { ReactNode } from "react";
import { language, languageSetting, t } from "../i18n";
import { Action } from "../ui/Action";
import { useStore } from "./store";
import { theme, themeSetting } from "./theme";

export function Preferences(): ReactNode {
  const isDark = useStore(theme) === "dark";
  const isChinese = language() === "zh";
  return (
    <div className="preferences">
      <Action
        label={isChinese ? "English" : "中文"}
        icon={Languages}
        kind="quiet"
        run={() => languageSetting.set(isChinese ? "en" : "zh")}
      />
      <Action
        label={isDark ? t("Light") : t("Dark")}
        icon={isDark ? Sun : Moon}
        kind="quiet"
        run={() => themeSetting.set(isDark ? "light" : "dark")}
      />
    </div>
  );
}
