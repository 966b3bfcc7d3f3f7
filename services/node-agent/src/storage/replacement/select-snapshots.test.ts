import type { PersistentVolume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { RESTORE_SOURCE, type VolumeSnapshot } from "@trireme/contracts";
import { expect, it } from "vitest";
import { grantAdvice } from "../repositories/snapshot-store.ts";
import { selectSnapshots } from "./select-snapshots.ts";

const HOUR = 3600_000;
const NOW = 10 * HOUR;
const OLD = { id: "old", at: HOUR };
const NEW = { id: "new", at: 3 * HOUR };

/** Returns a volume that was created between the two snapshots. */
const volumeWith = (annotations = {}, snapshots: VolumeSnapshot[] = []): PersistentVolume => ({
  metadata: { name: "pv", annotations, creationTimestamp: "1970-01-01T02:00:00Z" },
  spec: { claimRef: { namespace: "shop", name: "data" } },
  status: { data: { copies: { snapshots } } },
});

function select(volume: PersistentVolume, listed: VolumeSnapshot[], ref?: string, unread?: TriremeError): string {
  try {
    return selectSnapshots([volume], [listed], { node: "n1", ...(ref && { ref }) }, NOW, unread)[0]!.id;
  } catch (error) {
    return (error as Error).message;
  }
}

it("selects the newest snapshot, unless the request names one", () => {
  expect([select(volumeWith(), [NEW, OLD]), select(volumeWith(), [NEW, OLD], "old")]).toEqual(["new", "old"]);
});

it("advises a grant only if the volume has no snapshot at all", () => {
  const volume = volumeWith();
  expect(select(volume, [])).toBe(`data has no snapshot. ${grantAdvice(volume)}`);
  expect(select(volume, [OLD], "typo")).toBe('data has no snapshot "typo"');
  expect(select(volume, [], undefined, new TriremeError("Timeout", "slow"))).toBe(
    "cannot read all backups of data: slow",
  );
});

it.each([
  ["the newest snapshot new cannot be read", volumeWith({}, [NEW]), [OLD]],
  ["is dated in the future", volumeWith(), [{ id: "future", at: 100 * HOUR }, OLD]],
  ["has granted snapshots and newer ones of its own", volumeWith({ [RESTORE_SOURCE]: "blog/data" }), [NEW, OLD]],
])("leaves the choice to the user if %s", (message, volume, listed) => {
  expect(select(volume, listed)).toContain(message);
  expect(select(volume, listed, "old")).toBe("old");
});
