/** The table of safeguards. Their alerts, the warnings of the clients and the metrics derive from it. */
import { type Safeguard, formatTime } from "@trireme/api";
import type { Context, Finding } from "../facts.ts";
import { bounded } from "../text.ts";
import { backupRows, copyRows, pauseRows, pruneRows, repositoryRows, stateRows, verificationRows } from "./backups.ts";
import { channelRows } from "./channels.ts";
import {
  authorityRows,
  clientCertificateRows,
  hostCertificateRows,
  serverCertificateRows,
  tokenRows,
} from "./credentials.ts";
import { moveRows } from "./move.ts";
import type { Row, RowContext } from "./row.ts";

/** For each type of safeguard, the function that returns its rows in one namespace. */
type SafeguardTable = Readonly<Record<string, (context: RowContext) => Row[]>>;

/** A report lists the rows in this order, so the types that need `sinceOf` precede those with many rows. */
const SAFEGUARDS: SafeguardTable = {
  Verification: verificationRows,
  Prune: pruneRows,
  Repository: repositoryRows,
  ClusterState: stateRows,
  Pause: pauseRows,
  Move: moveRows,
  Channel: channelRows,
  Authority: authorityRows,
  ServerCertificate: serverCertificateRows,
  ClientCertificate: clientCertificateRows,
  Token: tokenRows,
  Backup: backupRows,
  Copy: copyRows,
  HostCertificate: hostCertificateRows,
};

/** Keep the table below 100 KB. A row beyond it still raises its alert. */
const MAX = { rows: 200, text: 200 };

/** A tenant's certificate or a node's record can have a time that the API would reject, and with it the report. */
const isTime = (ms: number | undefined): ms is number => ms !== undefined && ms >= 0 && ms < Date.UTC(10_000, 0);

/**
 * Returns the rows of a namespace for its report, and a finding for each that has lapsed. One rule holds for all: a
 * safeguard has lapsed if it is known to fail, or if its deadline has passed. `before` is the previous result.
 */
export function decideSafeguards(
  context: Context,
  before: readonly Safeguard[],
): { readonly safeguards: Safeguard[]; readonly findings: Finding[] } {
  const { now, timers } = context;
  const earlier = new Map(before.map((one) => [one.id, one]));
  const sinceOf = (id: string, isOff = false): number => {
    const row = earlier.get(id);
    return row !== undefined && (row.state === "Off") === isOff ? Math.min(now, Date.parse(row.since)) : now;
  };
  const rows = Object.entries(SAFEGUARDS).flatMap(([type, rowsOf]) =>
    rowsOf({ ...context, sinceOf }).map((row) => ({ ...row, type })),
  );
  const safeguards: Safeguard[] = [];
  const findings: Finding[] = [];
  for (const { deadline, expiresAt, failure, id, isOff, lastSuccessAt, subject, type, warning } of rows) {
    const lapse = failure ?? (deadline && timers.hasPassed(deadline.at) ? deadline.alert : undefined);
    if (lapse !== undefined) findings.push({ ...lapse, id });
    const isExpiring = expiresAt !== undefined && !timers.hasPassed(expiresAt);
    safeguards.push({
      id,
      type,
      subject: bounded(subject, MAX.text),
      state: isOff ? "Off" : lapse === undefined ? "Active" : isExpiring ? "Expiring" : "Lapsed",
      since: formatTime(sinceOf(id, isOff)),
      ...(isTime(lastSuccessAt) && { lastSuccessTime: formatTime(lastSuccessAt) }),
      ...(isTime(expiresAt) && { expiryTime: formatTime(expiresAt) }),
      ...(warning && { warning: bounded(warning.text, MAX.text), fix: warning.fix }),
    });
  }
  return { safeguards: safeguards.slice(0, MAX.rows), findings };
}
