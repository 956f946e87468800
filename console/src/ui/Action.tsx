import type { LucideIcon } from "lucide-react";
import type { ReactNode } from "react";
import { messageOf } from "../api/client";
import { may, type Right } from "../app/session";
import { toast } from "./Toasts";

interface Props {
  label: string;
  /** What it acts on, for screen readers, where a table has one such button in each row. */
  of?: string;
  icon?: LucideIcon;
  kind?: "primary" | "danger" | "quiet" | "quiet danger";
  /** Without this right there is no button. */
  needs?: Right;
  disabled?: boolean;
  run: () => unknown;
}

export function Action({ label, of, icon: Icon, kind, needs, disabled, run }: Props): ReactNode {
  if (needs && !may(needs)) return null;
  const click = async (): Promise<void> => {
    try {
      await run();
    } catch (error) {
      toast(messageOf(error), "bad");
    }
  };
  return (
    <button
      type="button"
      className={`button ${kind ?? ""}`}
      aria-label={of === undefined ? undefined : `${label} ${of}`}
      disabled={disabled}
      onClick={() => void click()}
    >
      {Icon && <Icon size={15} aria-hidden />}
      {label}
    </button>
  );
}
