import { type ReactNode, useEffect } from "react";
import { language, languageSetting } from "../i18n";
import { Login } from "./Login";
import { login } from "./session";
import { Shell } from "./Shell";
import { useStore } from "./store";

export function App(): ReactNode {
  const { loading, session, problem } = useStore(login);
  // Everything below renders again when the language changes.
  const chosen = useStore(languageSetting);
  useEffect(() => {
    document.documentElement.lang = language() === "zh" ? "zh-CN" : "en";
  }, [chosen]);
  if (loading) return null;
  return session ? <Shell session={session} /> : <Login key={problem} problem={problem} />;
}
