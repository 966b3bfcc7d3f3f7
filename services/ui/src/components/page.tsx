import { Link } from "@tanstack/react-router";
import { errorFrom } from "@trireme/base";
import { type ReactNode, useEffect, useState } from "react";
import { useNow } from "../api/store.ts";
import { formatAge, printable } from "../model/format.ts";
import type { Tone } from "../model/status.ts";
import { Icon } from "./icon.tsx";
import { Shape } from "./status.tsx";

interface PageProps {
  readonly title: string;
  readonly parent?: { readonly to: string; readonly label: string };
  /** Shown after the title. */
  readonly status?: ReactNode;
  readonly subtitle?: ReactNode;
  readonly actions?: ReactNode;
  /** The command that shows the same. */
  readonly command: string;
  readonly children: ReactNode;
}

export function Page({ title, parent, status, subtitle, actions, command, children }: PageProps) {
  useEffect(() => {
    document.title = `${title} · Trireme`;
  }, [title]);
  return (
    <>
      <div className="page-head">
        <div className="page-title">
          {parent && (
            <Link className="parent" to={parent.to} activeOptions={{ exact: true }}>
              {parent.label}
            </Link>
          )}
          <h1>{title}</h1>
          {status}
        </div>
        <div className="row">
          <Command text={command} />
          {actions}
        </div>
        {subtitle && <div className="subtitle">{subtitle}</div>}
      </div>
      {children}
    </>
  );
}

/** Tabs share the range of time, but no other parameter of the address. */
function onlyRange(search: object): object {
  return Object.fromEntries(Object.entries(search).filter(([name]) => name === "since" || name === "until"));
}

export function Tabs({ tabs }: { tabs: readonly { readonly to: string; readonly label: string }[] }) {
  return (
    <nav className="tabs" aria-label="Sections">
      {tabs.map(({ to, label }) => (
        <Link key={to} to={to} search={onlyRange} activeOptions={{ exact: true, includeSearch: false }}>
          {({ isActive }) => <span ref={isActive ? reveal : undefined}>{label}</span>}
        </Link>
      ))}
    </nav>
  );
}

/** On a phone the tabs scroll sideways, and the current one may lie beyond the edge. */
function reveal(label: HTMLElement | null): void {
  const tabs = label?.closest("nav");
  tabs?.scrollBy({ left: Math.max(0, label!.getBoundingClientRect().right - tabs.getBoundingClientRect().right + 24) });
}

export function Card({ title, aside, children }: { title: string; aside?: ReactNode; children: ReactNode }) {
  return (
    <section className="card">
      <div className="card-head">
        <h2>{title}</h2>
        {aside}
      </div>
      {children}
    </section>
  );
}

/** A shell command. A click copies it. */
export function Command({ text }: { text: string }) {
  const [copied, setCopied] = useState<string>();
  const copy = async (): Promise<void> => {
    await navigator.clipboard.writeText(printable(text));
    setCopied(text);
    setTimeout(() => setCopied(undefined), 1500);
  };
  return (
    <button type="button" className="command" onClick={() => void copy()} title="Copy this command">
      <span className="visually-hidden">Copy </span>
      <code>{printable(text)}</code>
      <Icon name={copied === text ? "check" : "copy"} />
    </button>
  );
}

export function Notice({ tone = "warning", children }: { tone?: Tone; children: ReactNode }) {
  return (
    <div className={`notice ${tone}`} role={tone === "failed" ? "alert" : undefined}>
      <Shape tone={tone} />
      <div>{children}</div>
    </div>
  );
}

/** Shows the error of a request, and the reasons why its result is incomplete. */
export function Problems({ error, problems = [] }: { error?: unknown; problems?: readonly string[] | undefined }) {
  return (
    <>
      {error !== undefined && error !== null && <Notice tone="failed">{printable(errorFrom(error).message)}</Notice>}
      {problems.length > 0 && <Notice>This may be incomplete: {[...new Set(problems)].slice(0, 3).join("; ")}</Notice>}
    </>
  );
}

export function Empty({ title, children }: { title: string; children?: ReactNode }) {
  return (
    <div className="empty">
      <strong>{title}</strong>
      {children}
    </div>
  );
}

export function Loading() {
  return (
    <div className="empty loading" role="status">
      Loading…
    </div>
  );
}

/** The age of a time, such as `5m`. Its tooltip has the date. */
export function Age({ of, ago }: { of: number | string | undefined; ago?: boolean }) {
  const time = typeof of === "string" ? Date.parse(of) : (of ?? NaN);
  const now = useNow(Date.now() - time < 600_000 ? 1000 : 10_000);
  if (Number.isNaN(time)) return "–";
  return (
    <time dateTime={new Date(time).toISOString()} title={new Date(time).toLocaleString()}>
      {formatAge(time, now)}
      {ago && " ago"}
    </time>
  );
}

export function Facts({ facts }: { facts: Readonly<Record<string, ReactNode>> }) {
  return (
    <dl className="facts">
      {Object.entries(facts).map(
        ([name, value]) =>
          value !== undefined && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

interface FieldProps<T> {
  readonly label: string;
  readonly value: T;
  readonly onChange: (value: T) => void;
}

export function Search({ label, value, onChange }: FieldProps<string>) {
  return (
    <label className="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={value}
        onChange={(e) => onChange(e.target.value)}
      />
    </label>
  );
}

export function Select({
  label,
  value,
  onChange,
  options,
}: FieldProps<string> & { options: readonly (readonly [value: string, label: string])[] }) {
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.target.value)}>
      {options.map(([option, text]) => (
        <option key={option} value={option}>
          {text}
        </option>
      ))}
    </select>
  );
}

export function Checkbox({ label, value, onChange }: FieldProps<boolean>) {
  return (
    <label className="checkbox">
      <input type="checkbox" checked={value} onChange={(event) => onChange(event.target.checked)} />
      {label}
    </label>
  );
}
