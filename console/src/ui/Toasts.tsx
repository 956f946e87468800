import { CircleAlert, CircleCheck, X } from "lucide-react";
import type { ReactNode } from "react";
import { createStore, useStore } from "../app/store";
import { t } from "../i18n";

interface Toast {
  id: number;
  text: string;
  tone: "good" | "bad";
}

const toasts = createStore<Toast[]>([]);
let lastId = 0;

function dismiss(id: number): void {
  toasts.set(toasts.get().filter((one) => one.id !== id));
}

/** An error stays until it is dismissed. */
export function toast(text: string, tone: Toast["tone"] = "good"): void {
  const id = ++lastId;
  toasts.set([
    ...toasts
      .get()
      .filter((one) => one.tone === "bad")
      .slice(-2),
    { id, text, tone },
  ]);
  if (tone === "good") setTimeout(() => dismiss(id), 4000);
}

export function Toasts(): ReactNode {
  return (
    <div className="toasts" role="status">
      {useStore(toasts).map(({ id, text, tone }) => (
        <div key={id} className={`toast ${tone}`}>
          {tone === "good" ? <CircleCheck size={18} aria-hidden /> : <CircleAlert size={18} aria-hidden />}
          <span>{text}</span>
          <button type="button" className="icon-button" aria-label={t("Close")} onClick={() => dismiss(id)}>
            <X size={16} aria-hidden />
          </button>
        </div>
      ))}
    </div>
  );
}
