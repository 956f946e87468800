import { type ReactNode, useEffect, useState } from "react";
import { get, messageOf } from "../api/client";
import { t } from "../i18n";
import { leaveForProvider } from "./flow";

/** A button for each provider. The other ways to log in never wait for it. */
export function SingleSignOn({ onError }: { onError: (message: string) => void }): ReactNode {
  const [providers, setProviders] = useState<string[]>([]);
  const [chosen, setChosen] = useState<string>();
  useEffect(() => {
    void get<{ providers: string[] }>("/console/oidc")
      .then((answer) => setProviders(answer.providers))
      .catch(() => undefined);
  }, []);

  const choose = async (name: string): Promise<void> => {
    if (chosen !== undefined) return;
    setChosen(name);
    await leaveForProvider(name).catch((failure: unknown) => onError(messageOf(failure)));
    setChosen(undefined);
  };
  return providers.map((name) => (
    <button key={name} type="button" className="button" aria-busy={name === chosen} onClick={() => void choose(name)}>
      {t("Continue with {name}", { name })}
    </button>
  ));
}
