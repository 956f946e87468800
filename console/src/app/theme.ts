import { createSetting, createStore } from "./store";

/** "light", "dark", or "" to follow the system. */
export const themeSetting = createSetting("theme");
export const theme = createStore("light");

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

function applyTheme(): void {
  const chosen = themeSetting.get() || (systemIsDark.matches ? "dark" : "light");
  document.documentElement.dataset["theme"] = chosen;
  theme.set(chosen);
}

themeSetting.subscribe(applyTheme);
systemIsDark.addEventListener("change", applyTheme);
applyTheme();
