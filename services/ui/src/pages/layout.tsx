import { Link, useNavigate, useSearch } from "@tanstack/react-router";
import { CLUSTER_PATH, LOGOUT_PATH } from "@trireme/contracts";
import { type ReactNode, useEffect, useState } from "react";
import { useCan, useScopeQuery, useUser } from "../api/access.ts";
import { stale } from "../api/collection.ts";
import { request } from "../api/http.ts";
import { logOut } from "../api/session.ts";
import { useStore } from "../api/store.ts";
import { connection } from "../api/watches.ts";
import { Button, Toast } from "../components/action.tsx";
import { ChangeDialog } from "../components/change.tsx";
import { deferred } from "../components/deferred.tsx";
import { Brand, Icon } from "../components/icon.tsx";
import { Empty, Loading, Notice, Page, Problems } from "../components/page.tsx";
import { StatusLabel } from "../components/status.tsx";
import { toggleTheme } from "../components/theme.ts";
import { formatUser } from "../model/format.ts";
import type { Status } from "../model/status.ts";
import { ActionDialog } from "./recovery/actions.tsx";

const Palette = deferred(async () => (await import("./palette.tsx")).Palette, null);

const SECTIONS = [
  { to: "/", label: "Overview", icon: "overview" },
  { to: "/projects", label: "Projects", icon: "projects" },
  { to: "/map", label: "Map", icon: "map" },
  { to: "/timeline", label: "Timeline", icon: "timeline" },
  { to: "/cluster", label: "Cluster", icon: "cluster" },
  { to: "/resources", label: "Resources", icon: "resources" },
] as const;

export function Layout({ children }: { children: ReactNode }) {
  const scope = useScopeQuery();
  const { change, ...search }: { change?: string } = useSearch({ strict: false });
  const navigate = useNavigate();
  const closeChange = (): void => void navigate({ to: ".", search, resetScroll: false });
  const live = useLiveStatus();
  return (
    <div className="layout">
      <a
        className="skip"
        href="#main"
        onClick={(event) => {
          event.preventDefault();
          return document.getElementById("main")!.focus();
        }}
      >
        Skip to the content
      </a>
      <Sidebar live={live} />
      <main id="main" tabIndex={-1}>
        {live.tone === "warning" && (
          <Notice>This page is not live, and may be out of date. It catches up when a server responds again.</Notice>
        )}
        {scope.data ? children : scope.error ? <Problems error={scope.error} /> : <Loading />}
        <Toast />
      </main>
      <ActionDialog />
      {change && <ChangeDialog key={change} id={change} onClose={closeChange} />}
    </div>
  );
}

function useLiveStatus(): Status {
  const state = useStore(connection);
  const failed = useStore(stale);
  if (state === "connecting") return { tone: "busy", label: "Connecting" };
  return state === "live" && failed.size === 0
    ? { tone: "ok", label: "Live" }
    : { tone: "warning", label: "Reconnecting" };
}

function Sidebar({ live }: { live: Status }) {
  const user = useUser();
  const seesCluster = useCan({ path: CLUSTER_PATH });
  const sections = SECTIONS.filter(({ to }) => to !== "/cluster" || seesCluster);
  const [isSearching, setSearching] = useState(false);
  useEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      if (event.key !== "k" || !(event.ctrlKey || event.metaKey) || event.defaultPrevented) return;
      event.preventDefault();
      setSearching(true);
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  return (
    <header className="sidebar">
      <Brand />
      <button type="button" className="find" aria-keyshortcuts="Control+K Meta+K" onClick={() => setSearching(true)}>
        <Icon name="search" />
        <span>Go to…</span>
        <kbd aria-hidden="true">{navigator.userAgent.includes("Mac") ? "⌘K" : "Ctrl K"}</kbd>
      </button>
      <nav aria-label="Main">
        {sections.map(({ to, label, icon }) => (
          <Link key={to} to={to} activeOptions={{ exact: to === "/", includeSearch: false }}>
            <Icon name={icon} />
            {label}
          </Link>
        ))}
      </nav>
      <div className="live" role="status" aria-label="Connection">
        <StatusLabel status={live} />
      </div>
      <div className="account">
        <span title={user}>{user && formatUser(user)}</span>
        <button
          type="button"
          className="icon-button"
          aria-label="Switch the theme"
          title="Switch the theme"
          onClick={toggleTheme}
        >
          <Icon name="theme" />
        </button>
        <button
          type="button"
          className="icon-button"
          aria-label="Log out"
          title="Log out"
          onClick={() => void endSession()}
        >
          <Icon name="logout" />
        </button>
      </div>
      {isSearching && <Palette sections={sections} onClose={() => setSearching(false)} />}
    </header>
  );
}

export function NotFound() {
  return (
    <Page title="Not found" command="tri ui">
      <Empty title="There is no page at this address.">
        <Link to="/">Go to the overview</Link>
      </Empty>
    </Page>
  );
}

/** Shown in place of a page that has thrown, for example because an upgrade has replaced the files that it loads. */
export function Crash({ error }: { error: unknown }) {
  return (
    <Page
      title="This page has failed"
      command="tri version"
      actions={<Button onClick={() => location.reload()}>Load it again</Button>}
    >
      <Problems error={error} />
    </Page>
  );
}

/** The token leaves the browser even if no server responds. */
async function endSession(): Promise<void> {
  await Promise.allSettled([request(LOGOUT_PATH, { method: "POST", timeoutMs: 3000 })]);
  logOut();
}
