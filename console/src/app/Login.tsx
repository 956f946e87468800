import { type ReactNode, useEffect, useState } from "react";
import { ApiError, messageOf } from "../api/client";
import { t } from "../i18n";
import { Choice } from "../ui/Choice";
import { Field, Values } from "../ui/Field";
import { Notice } from "../ui/Status";
import { Preferences } from "./Preferences";
import { logIn } from "./session";

export function Login({ problem }: { problem?: string }): ReactNode {
  const [way, setWay] = useState<"token" | "key">("token");
  const [error, setError] = useState(problem);
  const [busy, setBusy] = useState(false);
  useEffect(() => {
    document.title = "Cairn";
  }, []);

  const submit = async (values: Values): Promise<void> => {
    setBusy(true);
    setError(undefined);
    try {
      await logIn(
        way === "token"
          ? { token: values.text("token") }
          : { access_key: values.text("access_key"), secret_key: values.text("secret_key") },
      );
    } catch (failure) {
      // The node's own sentence about the admin token is meant for programs.
      const isWrongToken = way === "token" && failure instanceof ApiError && failure.status === 401;
      setError(isWrongToken ? t("This token is mistyped, has expired or has been removed.") : messageOf(failure));
      setBusy(false);
    }
  };
  return (
    <main className="login">
      <form
        className="card"
        onSubmit={(event) => {
          event.preventDefault();
          if (!busy) void submit(new Values(new FormData(event.currentTarget)));
        }}
      >
        <h1 className="brand">
          <img src="./icon.svg" alt="" />
          Cairn
        </h1>
        <Choice
          label={t("Log in with")}
          value={way}
          options={[
            ["token", t("Admin token")],
            ["key", t("S3 access key")],
          ]}
          onChange={setWay}
        />
        {way === "token" ? (
          <Field
            key="token"
            field={{
              name: "token",
              label: t("Token"),
              kind: "password",
              hint: t("On a node, “cairn console” prints a link that logs in without it."),
            }}
          />
        ) : (
          <>
            <Field field={{ name: "access_key", label: t("Access key") }} />
            <Field field={{ name: "secret_key", label: t("Secret key"), kind: "password" }} />
          </>
        )}
        {error && <Notice tone="bad">{error}</Notice>}
        {!isSecureContext && (
          <Notice tone="warning">{t("This connection is not encrypted. Set tls.certificate on the node.")}</Notice>
        )}
        <button className="button primary" aria-busy={busy}>
          {t("Log in")}
        </button>
      </form>
      <Preferences />
    </main>
  );
}
