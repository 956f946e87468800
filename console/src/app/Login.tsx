import { type ReactNode, useEffect, useState } from "react";
import { ApiError, messageOf } from "../api/client";
import { t } from "../i18n";
import { SingleSignOn } from "../oidc/SingleSignOn";
import { Choice } from "../ui/Choice";
import { Field, type FieldSpec, Values } from "../ui/Field";
import { Notice } from "../ui/Status";
import { Preferences } from "./Preferences";
import { type Credentials, logIn } from "./session";
import { createSetting } from "./store";

const WAYS = ["user", "token", "key"] as const;
type Way = (typeof WAYS)[number];

const lastWay = createSetting("login");

function fieldsOf(way: Way): FieldSpec[] {
  const hint = t("On a node, “cairn console” prints a link that logs in without it.");
  const fields: Record<Way, FieldSpec[]> = {
    user: [
      { name: "user", label: t("User name"), autoComplete: "username" },
      { name: "password", label: t("Password"), kind: "password", autoComplete: "current-password" },
    ],
    token: [{ name: "token", label: t("Token"), kind: "password", hint }],
    key: [
      { name: "access_key", label: t("Access key") },
      { name: "secret_key", label: t("Secret key"), kind: "password" },
    ],
  };
  return fields[way];
}

function credentialsOf(way: Way, values: Values): Credentials {
  return {
    user: { user: values.text("user"), password: values.exact("password") },
    token: { token: values.text("token") },
    key: { access_key: values.text("access_key"), secret_key: values.text("secret_key") },
  }[way];
}

export function Login({ problem }: { problem?: string }): ReactNode {
  const [way, setWay] = useState<Way>(WAYS.find((one) => one === lastWay.get()) ?? "token");
  const [error, setError] = useState(problem);
  const [busy, setBusy] = useState(false);
  useEffect(() => {
    document.title = "Cairn";
  }, []);

  const submit = async (values: Values): Promise<void> => {
    setBusy(true);
    setError(undefined);
    try {
      await logIn(credentialsOf(way, values));
      lastWay.set(way);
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
            ["user", t("User")],
            ["token", t("Admin token")],
            ["key", t("S3 access key")],
          ]}
          onChange={setWay}
        />
        {fieldsOf(way).map((field) => (
          <Field key={field.name} field={field} />
        ))}
        {error && <Notice tone="bad">{error}</Notice>}
        {!isSecureContext && (
          <Notice tone="warning">{t("This connection is not encrypted. Set tls.certificate on the node.")}</Notice>
        )}
        <button className="button primary" aria-busy={busy}>
          {t("Log in")}
        </button>
        <SingleSignOn onError={setError} />
      </form>
      <Preferences />
    </main>
  );
}
