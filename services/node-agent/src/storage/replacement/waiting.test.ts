import type { PersistentVolume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { OUTAGE_MS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { retryMsOf } from "./replacer.ts";
import { selectSnapshots } from "./select-snapshots.ts";

const UNREAD = new TriremeError("ServiceUnavailable", "node b is not ready", { reason: "HolderUnavailable" });

it("reports a snapshot as absent only if all destinations were read", () => {
  const volume: PersistentVolume = { metadata: { name: "pv" }, spec: { claimRef: { name: "db" } } };
  const select = (ref: string, unread?: TriremeError) =>
    selectSnapshots([volume], [[{ id: "aaaaaaaa", at: 1000 }]], { node: "a", ref }, 2000, unread);
  expect(() => select("bbbbbbbb")).toThrow('db has no snapshot "bbbbbbbb"');
  expect(() => select("bbbbbbbb", UNREAD)).toThrow("cannot read all backups of db: node b is not ready");
  expect(select("aaaaaaaa", UNREAD)).toHaveLength(1);
});

it("waits for a holder, but only briefly while the pods are stopped", () => {
  expect([retryMsOf("Preparing", UNREAD), retryMsOf("Confirming", UNREAD)]).toEqual([OUTAGE_MS, 30_000]);
  expect(retryMsOf("Preparing", new TriremeError("NotFound", "", { reason: "NoSnapshot" }))).toBe(0);
});
