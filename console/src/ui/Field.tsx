import { type ReactNode, useId, useState } from "react";
import { url } from "../api/client";
import { useApi } from "../api/queries";
import { t } from "../i18n";
import { useSettled } from "./Table";

/** A list of the admin API, from which a field suggests names. */
export interface Suggestions {
  path: string;
  member: string;
  name?: string;
}

export interface FieldSpec {
  name: string;
  label: string;
  /** "consent" is a checkbox that must be checked. */
  kind?: "checkbox" | "consent" | "password" | "document" | "datetime-local";
  /** Shown above a checkbox. */
  before?: ReactNode;
  initial?: string | boolean;
  optional?: boolean;
  placeholder?: string;
  hint?: string;
  /** Lets a password manager fill it in. */
  autoComplete?: "username" | "current-password";
  options?: [value: string, label: string][];
  suggest?: Suggestions;
  /** A field that is not shown has no value. */
  shown?: (values: Values) => boolean;
}

/** What has been entered in a form. */
export class Values {
  constructor(
    private readonly data: FormData,
    private readonly fields: FieldSpec[] = [],
  ) {}

  /** What the form showed when it was opened. */
  initial(): Values {
    const data = new FormData();
    for (const { name, initial } of this.fields) if (initial) data.set(name, String(initial));
    return new Values(data);
  }

  /** As typed, for passwords, documents and the keys of objects. */
  exact(name: string): string {
    const value = this.data.get(name);
    return typeof value === "string" ? value : "";
  }

  text(name: string): string {
    return this.exact(name).trim();
  }

  /** A member that JSON leaves out if the field is empty. */
  optional(name: string): string | undefined {
    return this.text(name) || undefined;
  }

  /** Names with commas or spaces between them. */
  list(name: string): string[] {
    return this.text(name).match(/[^\s,，]+/g) ?? [];
  }

  flag(name: string): boolean {
    return this.data.has(name);
  }

  /** A size or a rate for the node, or 0 if the field is empty. The node would take a bare number for bytes. */
  size(name: string): string | 0 {
    const text = this.text(name);
    if (/^0*$/.test(text)) return 0;
    if (/^\d*\.?\d+\s*[a-z/]+$/i.test(text)) return text;
    throw new Error(t("“{text}” is not a size. Write a number and its unit, such as 100MiB or 1.5TB.", { text }));
  }

  /** 0 if the field is empty. */
  count(name: string): number {
    const text = this.text(name);
    if (!/^(\d*|\d{1,3}([,_ ]\d{3})+)$/.test(text)) throw new Error(t("“{text}” is not a whole number.", { text }));
    return Number(text.replace(/\D/g, ""));
  }
}

function SuggestionList({ id, from, typed }: { id: string; from: Suggestions; typed: string }): ReactNode {
  const path = from.path + url`?limit=10&prefix=${useSettled(typed)}` + (from.member === "targets" ? "&brief" : "");
  const { data } = useApi<Record<string, Record<string, string>[]>>(path, { everyMs: false, keepPrevious: true });
  const names = data?.[from.member]?.map((item) => item[from.name ?? "name"]) ?? [];
  return (
    <datalist id={id}>
      {names.map((name) => (
        <option key={name} value={name} />
      ))}
    </datalist>
  );
}

export function Field({ field }: { field: FieldSpec }): ReactNode {
  const id = useId();
  const initial = typeof field.initial === "string" ? field.initial : undefined;
  const [typed, setTyped] = useState("");
  const common = { id, name: field.name, "aria-describedby": field.hint ? `${id}-hint` : undefined };
  const typing = { ...common, required: !field.optional, defaultValue: initial, placeholder: field.placeholder };
  const hint = field.hint && (
    <small id={`${id}-hint`} className="muted">
      {field.hint}
    </small>
  );
  if (field.kind === "checkbox" || field.kind === "consent") {
    return (
      <>
        {field.before}
        <div className="field checkbox">
          <input
            {...common}
            type="checkbox"
            required={field.kind === "consent"}
            defaultChecked={field.initial === true}
          />
          <label htmlFor={id}>{field.label}</label>
          {hint}
        </div>
      </>
    );
  }
  return (
    <div className="field">
      <div>
        <label htmlFor={id}>{field.label}</label>
        {field.optional && <span className="muted"> · {t("optional")}</span>}
      </div>
      {field.options ? (
        <select {...common} defaultValue={initial}>
          {field.options.map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      ) : field.kind === "document" ? (
        <textarea {...typing} rows={14} spellCheck={false} />
      ) : (
        <input
          {...typing}
          type={field.kind ?? "text"}
          list={field.suggest && `${id}-list`}
          autoComplete={field.autoComplete ?? (field.kind === "password" ? "new-password" : "off")}
          autoCapitalize="off"
          spellCheck={false}
          onChange={(event) => setTyped(event.target.value)}
        />
      )}
      {field.suggest && <SuggestionList id={`${id}-list`} from={field.suggest} typed={typed} />}
      {hint}
    </div>
  );
}
