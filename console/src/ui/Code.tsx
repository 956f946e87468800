import { Check, Copy } from "lucide-react";
import { type ReactNode, useRef, useState } from "react";
import { t } from "../i18n";

/** Text to copy, such as a command or a secret. */
export function Code({ label, children }: { label?: string; children: string }): ReactNode {
  const [copied, setCopied] = useState(false);
  const block = useRef<HTMLElement>(null);
  const copy = async (): Promise<void> => {
    if (isSecureContext) {
      await navigator.clipboard.writeText(children);
    } else if (block.current) {
      // Over plain HTTP a page has no other way to the clipboard.
      getSelection()?.selectAllChildren(block.current);
      document.execCommand("copy");
    }
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return (
    <div className="code">
      {label && <div className="code-label">{label}</div>}
      <pre>
        <code ref={block}>{children}</code>
        <button
          type="button"
          className="icon-button"
          aria-label={copied ? t("Copied") : `${t("Copy")} ${label ?? ""}`}
          title={t("Copy")}
          onClick={() => void copy()}
        >
          {copied ? <Check size={15} aria-hidden /> : <Copy size={15} aria-hidden />}
        </button>
      </pre>
    </div>
  );
}

/** A sentence of the node's, with the commands in it set as code. */
export function Sentence({ children }: { children: string }): ReactNode {
  const text = children.startsWith("cairn") ? children : children.charAt(0).toUpperCase() + children.slice(1);
  return text
    .split(/(?<=: |^)(cairnd? .*?)(?=[;,] |\. |\.$| and | \(|$)/)
    .map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part));
}
