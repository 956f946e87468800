import { LogOut, Menu } from "lucide-react";
import { Component, type ReactNode, useEffect, useRef, useState } from "react";
import { messageOf } from "../api/client";
import { t } from "../i18n";
import { roleName } from "../pages/access/Tokens";
import { cancelUploads } from "../pages/objects/upload";
import { Uploads } from "../pages/objects/Uploads";
import { Action } from "../ui/Action";
import { Dialogs } from "../ui/Dialog";
import { Page } from "../ui/Page";
import { Notice } from "../ui/Status";
import { Toasts } from "../ui/Toasts";
import { HealthBar } from "./HealthBar";
import { Preferences } from "./Preferences";
import { href, useRoute } from "./route";
import { MENU, type Section } from "./sections";
import { logOut, may, type Session } from "./session";

/** A page that can't be drawn, as for a response of another release, leaves the menu usable. */
class PageBoundary extends Component<{ children: ReactNode }, { error?: string }> {
  override state: { error?: string } = {};

  static getDerivedStateFromError(error: unknown): { error: string } {
    return { error: messageOf(error) };
  }

  override render(): ReactNode {
    const { error } = this.state;
    return error ? (
      <Notice tone="bad">{t("This page can't be shown: {error}", { error })}</Notice>
    ) : (
      this.props.children
    );
  }
}

function Navigation({ current }: { current?: Section }): ReactNode {
  return (
    <nav aria-label={t("Menu")}>
      {MENU.map(([group, all]) => {
        const sections = all.filter((section) => may(section.needs));
        if (sections.length === 0) return null;
        return (
          <div key={group} role="group" aria-label={t(group)}>
            <div className="menu-group">{t(group)}</div>
            {sections.map((section) => (
              <a key={section.path} href={href(section.path)} aria-current={section === current ? "page" : undefined}>
                <section.icon size={16} aria-hidden />
                {t(section.label)}
              </a>
            ))}
          </div>
        );
      })}
    </nav>
  );
}

export function Shell({ session }: { session: Session }): ReactNode {
  const route = useRoute();
  const [path, name, ...rest] = route;
  const allowed = MENU.flatMap(([, sections]) => sections).filter((section) => may(section.needs));
  const section = path ? allowed.find((one) => one.path === path) : allowed[0];
  const [isMenuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  const shown = useRef(route);
  useEffect(() => {
    if (shown.current === route) return;
    shown.current = route;
    setMenuOpen(false);
    scrollTo(0, 0);
    // As after loading a page: the next Tab goes to its content.
    main.current?.focus({ preventScroll: true });
  }, [route]);

  return (
    <div className="shell">
      <button type="button" className="button skip" onClick={() => main.current?.focus()}>
        {t("Skip to content")}
      </button>
      <aside className={isMenuOpen ? "open" : undefined}>
        <div className="brand">
          <img src="./icon.svg" alt="" />
          Cairn
          <button
            type="button"
            className="icon-button"
            aria-label={t("Menu")}
            aria-expanded={isMenuOpen}
            onClick={() => setMenuOpen(!isMenuOpen)}
          >
            <Menu size={20} aria-hidden />
          </button>
        </div>
        <Navigation current={section} />
        <footer>
          <Preferences />
          <div className="identity">
            <div>
              <b>{session.name || t("Admin token")}</b>
              <small className="muted">{roleName(session.role)}</small>
            </div>
            <Action label={t("Log out")} icon={LogOut} kind="quiet" run={() => cancelUploads().then(() => logOut())} />
          </div>
        </footer>
      </aside>
      <main ref={main} tabIndex={-1}>
        {may("view") && <HealthBar isOverview={section?.path === "overview"} />}
        <PageBoundary key={JSON.stringify(route)}>
          {section?.item && name ? (
            <section.item name={name} rest={rest.join("/")} />
          ) : section ? (
            <section.list />
          ) : (
            <Page title={t("No such page")}>
              <Notice>{t("This page does not exist, or your role may not see it.")}</Notice>
            </Page>
          )}
        </PageBoundary>
      </main>
      <div className="corner">
        <Toasts />
        <Uploads />
      </div>
      <Dialogs />
    </div>
  );
}
