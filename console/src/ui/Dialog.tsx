// Every change goes through one modal form: it asks, sends, and shows the node's error beside what was typed.
import { type ReactNode, useEffect, useId, useRef, useState } from "react";
import { messageOf } from "../api/client";
import { refresh } from "../api/queries";
import { createStore, useStore } from "../app/store";
import { t } from "../i18n";
import { Sentence } from "./Code";
import { Field, type FieldSpec, Values } from "./Field";
import { Notice } from "./Status";
import { toast } from "./Toasts";
import type { Precondition } from "./unchanged";

export interface Outcome {
  /** One sentence about what has been done. */
  done: string;
  /** With any of these, the dialog stays open until they have been read. */
  warnings?: string[];
  details?: ReactNode;
  /** Runs before anything is read again, as to leave the page of what has been removed. */
  after?: () => void;
}

/** For a step of many requests. Once it has reported, Cancel aborts the signal. */
export interface Progress {
  report: (text: string) => void;
  signal: AbortSignal;
}

interface FormSpec {
  title: string;
  about?: string;
  /** What the step destroys or interrupts. */
  consequences?: (string | false)[];
  /** Has to be typed, for steps that destroy data. */
  confirmWith?: string;
  fields?: FieldSpec[];
  /** Every form that edits existing values has one, unless the node checks it. */
  requires?: Precondition;
  submit: string;
  run: (values: Values, progress: Progress) => Promise<Outcome>;
}

const openForm = createStore<(FormSpec & { turn: number }) | undefined>(undefined);

/** Changes with each question and each page. */
let turn = 0;
addEventListener("hashchange", () => (turn += 1));

export function ask(form: FormSpec): void {
  turn += 1;
  openForm.set({ ...form, turn });
}

/**
 * For a question that needs a response first: call it before the request, and ask with its result. If the user has
 * moved on meanwhile, the question is dropped, because it could pass for one about something else.
 */
export function reserveDialog(): typeof ask {
  turn += 1;
  const reserved = turn;
  return (form) => void (turn === reserved && ask(form));
}

/** The sentences that a response of the admin API has for the user. */
export function warningsOf(response: unknown): string[] {
  const { warnings = [], notices = [] } = response as { warnings?: string[]; notices?: string[] };
  return [...warnings, ...notices];
}

function Form({ form, onBusy, onDone, onCancel }: FormProps): ReactNode {
  const element = useRef<HTMLFormElement>(null);
  const [values, setValues] = useState(new Values(new FormData()));
  const [error, setError] = useState("");
  const [busy, setBusy] = useState(false);
  const [progress, setProgress] = useState("");
  const stop = useRef(new AbortController());
  const read = (): Values => new Values(new FormData(element.current ?? undefined), form.fields);
  useEffect(() => {
    setValues(new Values(new FormData(element.current ?? undefined)));
    return () => stop.current.abort();
  }, []);

  const submit = async (): Promise<void> => {
    if (busy) return;
    setBusy(true);
    onBusy(true);
    setError("");
    stop.current = new AbortController();
    try {
      const entered = read();
      await form.requires?.();
      onDone(await form.run(entered, { report: setProgress, signal: stop.current.signal }));
    } catch (failure) {
      setError(messageOf(failure));
    }
    setBusy(false);
    setProgress("");
    onBusy(false);
    refresh();
  };
  const consequences = form.consequences?.filter((line) => line !== false);
  const isConfirmed = form.confirmWith === undefined || values.text("confirmation") === form.confirmWith.trim();
  return (
    <form
      ref={element}
      onChange={() => setValues(read())}
      onSubmit={(event) => {
        event.preventDefault();
        void submit();
      }}
    >
      {form.about && <p className="muted">{form.about}</p>}
      {consequences && (
        <Notice tone="warning">
          {consequences.map((line) => (
            <p key={line}>{line}</p>
          ))}
        </Notice>
      )}
      {form.fields?.map((field) => (field.shown?.(values) ?? true) && <Field key={field.name} field={field} />)}
      {form.confirmWith !== undefined && (
        <Field field={{ name: "confirmation", label: t("Type “{name}” to confirm", { name: form.confirmWith }) }} />
      )}
      {error && (
        <Notice tone="bad">
          <Sentence>{error}</Sentence>
        </Notice>
      )}
      {progress && <p role="status">{progress}</p>}
      <footer>
        <button
          type="button"
          className="button"
          disabled={busy && !progress}
          onClick={busy ? () => stop.current.abort() : onCancel}
        >
          {t("Cancel")}
        </button>
        <button className={`button primary ${consequences ? "danger" : ""}`} disabled={!isConfirmed} aria-busy={busy}>
          {busy ? t("Working…") : form.submit}
        </button>
      </footer>
    </form>
  );
}

interface FormProps {
  form: FormSpec;
  onBusy: (busy: boolean) => void;
  onDone: (outcome: Outcome) => void;
  onCancel: () => void;
}

function Modal({ form }: { form: FormSpec }): ReactNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const busy = useRef(false);
  const isDone = useRef(false);
  const titleId = useId();
  const [outcome, setOutcome] = useState<Outcome>();
  useEffect(() => dialog.current?.showModal(), []);
  const close = (): void => dialog.current?.close();
  // A question belongs to the page on which it was asked. An outcome may show a secret, and stays.
  useEffect(() => {
    const leave = (): void => void (isDone.current || busy.current || close());
    addEventListener("hashchange", leave);
    return () => removeEventListener("hashchange", leave);
  }, []);
  const finish = (result: Outcome): void => {
    isDone.current = true;
    result.after?.();
    if (result.details || result.warnings?.length) return setOutcome(result);
    toast(result.done);
    close();
  };
  const onClose = (): void => {
    // Browsers let a second Escape close it, which would hide the result.
    if (busy.current && !isDone.current) dialog.current?.showModal();
    else if (openForm.get() === form) openForm.set(undefined);
  };
  return (
    <dialog
      ref={dialog}
      aria-labelledby={titleId}
      className={form.fields?.some((field) => field.kind === "document") || outcome?.details ? "wide" : undefined}
      onClose={onClose}
      onCancel={(event) => busy.current && event.preventDefault()}
    >
      <h2 id={titleId}>{outcome?.done ?? form.title}</h2>
      {outcome ? (
        <form method="dialog">
          {outcome.warnings?.map((warning) => (
            <Notice key={warning} tone="warning">
              <Sentence>{warning}</Sentence>
            </Notice>
          ))}
          {outcome.details}
          <footer>
            <button className="button primary" autoFocus>
              {t("Done")}
            </button>
          </footer>
        </form>
      ) : (
        <Form form={form} onBusy={(value) => (busy.current = value)} onDone={finish} onCancel={close} />
      )}
    </dialog>
  );
}

export function Dialogs(): ReactNode {
  const form = useStore(openForm);
  // A form must not outlive the session in which it was opened.
  useEffect(() => () => openForm.set(undefined), []);
  return form && <Modal key={form.turn} form={form} />;
}
