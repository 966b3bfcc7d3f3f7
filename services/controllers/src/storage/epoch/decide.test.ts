/** Goal: after a restore of the cluster's state, no folder is served while a ready node has a newer one. */
import { HOSTNAME_LABEL, type Node, type PersistentVolume } from "@trireme/api";
import * as x from "@trireme/contracts";
import { expect, it } from "vitest";
import { decideEpoch, resolveConflict } from "./decide.ts";

const RESTORED = 1_000_000_010;
const SAVED: PersistentVolume = {
  metadata: { name: "pv", resourceVersion: String(RESTORED), labels: { [HOSTNAME_LABEL]: "home" } },
  spec: { claimRef: { namespace: "shop", name: "data" }, local: { path: "/home/pv" }, nodeAffinity: {} },
  status: { phase: "Bound", data: { epoch: 4, home: "home", confirmedRevision: 5 } },
};

/** A node that has reported since the restore, with the stamp of its folder. */
function reported(name: string, epoch?: number, revision = RESTORED): Node {
  const annotations = {
    [x.LOCAL_PATH_ROOT]: `/${name}`,
    [x.FOLDERS_CHECKED]: String(revision),
    [x.NEWER_FOLDERS]: `other-pv=99,pv=${epoch ?? ""}`,
  };
  return { metadata: { name, annotations } };
}
const silent = (name: string): Node => reported(name, undefined, 7);

function decide(nodes: Node[], volume = SAVED, now = 0): PersistentVolume {
  const next = decideEpoch({ volume, nodes, revision: RESTORED, now }) ?? volume;
  expect(decideEpoch({ volume: next, nodes, revision: RESTORED, now })).toBeUndefined();
  return next;
}

const isServed = (volume: PersistentVolume): boolean => x.isConfirmed({ volume, revision: RESTORED });
const stateOf = (volume: PersistentVolume, node: string, epoch: number): string =>
  x.classifyFolder({ volume, revision: RESTORED }, node, { epoch }).type;

it("confirms a new folder at once, and gives a driver's volume no record", () => {
  const created = { ...SAVED, status: { phase: "Bound" } };
  expect(x.recordOf(decide([silent("home")], created))).toEqual({ home: "home", confirmedRevision: RESTORED });
  expect(x.recordOf(decide([], { ...created, spec: { csi: { driver: "d", volumeHandle: "h" } } }))).toEqual({});
});

it("keeps the epoch if no node has a newer folder", () => {
  const volume = decide([reported("home"), reported("other", 4)]);
  expect(isServed(volume)).toBe(true);
  expect(stateOf(volume, "home", 4)).toBe("Current");
});

it("waits two minutes for a silent node, counted from the report of the home", () => {
  const nodes = [reported("home"), silent("other")];
  const early = decide([silent("home"), silent("other")]);
  const waiting = decide(nodes, early, x.OUTAGE_MS);
  expect(x.volumeBlockedReason(waiting)).toContain("waiting for other");
  expect(isServed(decide(nodes, waiting, 2 * x.OUTAGE_MS - 1))).toBe(false);
  const volume = decide(nodes, waiting, 2 * x.OUTAGE_MS);
  expect(isServed(volume)).toBe(true);
  expect(stateOf(volume, "other", 5)).toBe("Unknown");
});

it("waits again if the restored state was saved during a wait", () => {
  const saved = x.withRecord(SAVED, { check: { phase: "Waiting", since: 0, revision: 7 } });
  const nodes = [reported("home"), silent("other")];
  const waiting = decide(nodes, saved, 9 * x.OUTAGE_MS);
  expect(isServed(waiting)).toBe(false);
  expect(isServed(decide(nodes, waiting, 10 * x.OUTAGE_MS))).toBe(true);
});

it("adopts the home's folder if that is the newest", () => {
  const volume = decide([reported("home", 6), reported("other", 5)]);
  expect(isServed(volume)).toBe(true);
  expect([stateOf(volume, "home", 6), stateOf(volume, "other", 5)]).toEqual(["Continued", "Unknown"]);
});

it("adopts no stamp that a switch has just written", () => {
  const volume = x.withRecord(SAVED, {
    confirmedRevision: RESTORED,
    operation: { phase: "Switching" } as x.Replacement,
  });
  expect(x.epochOf(decide([reported("home", 5)], volume))).toBe(4);
});

it("leaves a newer folder on another node to a person, even if the home is silent", () => {
  for (const home of [reported("home"), silent("home")]) {
    const nodes = [home, reported("other", 5), silent("third")];
    const volume = decide(nodes, decide(nodes), x.OUTAGE_MS);
    expect(isServed(volume)).toBe(false);
    expect(x.conflictCommand(volume)).toBe("tri volume move data -p shop --to NODE");
    expect(x.epochCheckProblem(volume)).toMatch(/^other reported .* on home; .*unverified/);
    expect(stateOf(volume, "other", 5)).toBe("Newer");
  }
  expect(x.conflictCommand(decide([reported("home", 5), reported("other", 5)]))).toContain("NODE_OF_LAST_PRIMARY");
});

it("offers no choice while the node with the newest folder may still report", () => {
  const early = decide([silent("home"), reported("standby", 5)]);
  expect(isServed(early)).toBe(false);
  expect(x.conflictCommand(early)).toBeUndefined();
  expect(resolveConflict(early, reported("standby"))).toBeUndefined();
  const volume = decide([reported("home", 5), reported("standby", 5)], early);
  expect(x.epochCheckProblem(volume)).toMatch(/^home, standby reported/);
});

it("names the nodes that are still silent in a conflict, and lets no report begin the wait again", () => {
  const nodes = (claimed: number): Node[] => [reported("home", 6), reported("thief", claimed), silent("third")];
  const conflict = decide(nodes(7), decide(nodes(7)), x.OUTAGE_MS);
  expect(x.epochCheckProblem(conflict)).toContain("no report from third");
  expect(isServed(decide(nodes(5), conflict, x.OUTAGE_MS))).toBe(true);
});

it("waits again if the restored state was saved during a conflict", () => {
  const saved = x.withRecord(SAVED, {
    check: { phase: "Conflict", newer: [{ node: "other", epoch: 5 }], revision: 7 },
  });
  expect(x.conflictCommand(decide([silent("home"), reported("other", 5)], saved))).toBeUndefined();
});

it("continues from the folder that a person chooses, and keeps the other for good", () => {
  const conflict = decide([reported("home"), reported("other", 5)]);
  const outcome = (node: string): unknown[] => {
    const volume = resolveConflict(conflict, reported(node))!;
    return [isServed(volume), volume.spec.local?.path, stateOf(volume, "home", 4), stateOf(volume, "other", 5)];
  };
  expect(outcome("other")).toEqual([true, "/other/pv", "Unknown", "Continued"]);
  expect(outcome("home")).toEqual([true, "/home/pv", "Current", "Unknown"]);
  expect(resolveConflict(conflict, reported("third"))).toBeUndefined();
});

it("ends the standbys if a person rejects the folders of two, since the rest could elect no primary", () => {
  const members = ["home", "a", "b"].map((node) => ({ node, token: node, hasCopy: true as const }));
  const saved = x.withGeneration(SAVED, { id: "g", workload: "db", members, phase: "Running" });
  const chooseHome = (...standbys: Node[]): PersistentVolume => {
    const nodes = [reported("home"), ...standbys];
    return resolveConflict(decide(nodes, decide(nodes, saved), x.OUTAGE_MS), reported("home"))!;
  };
  for (const second of [reported("b", 6), silent("b")]) {
    const volume = chooseHome(reported("a", 6), second);
    expect([isServed(volume), x.generationOf(volume)]).toEqual([true, undefined]);
    expect([stateOf(volume, "home", 4), stateOf(volume, "home", 6)]).toEqual(["Continued", "Continued"]);
    expect([stateOf(volume, "a", 6), stateOf(volume, "b", 4)]).toEqual(["Unknown", "Unknown"]);
  }
  expect(x.generationOf(chooseHome(reported("a", 6), reported("b")))?.id).toBe("g");
});

it("keeps the standbys if the conflict names no folder and no silent node", () => {
  const members = ["home", "a", "b"].map((node) => ({ node, token: node, hasCopy: true as const }));
  const saved = x.withGeneration(SAVED, { id: "g", workload: "db", members, phase: "Running" });
  const volume = resolveConflict(x.withRecord(saved, { check: { phase: "Conflict" } }), reported("home"))!;
  expect([isServed(volume), x.epochOf(volume), x.generationOf(volume)?.id]).toEqual([true, 4, "g"]);
});

it("keeps a conflict after the removal of the node with the newer folder", () => {
  const conflict = decide([reported("home"), reported("other", 5)]);
  expect(decide([reported("home")], conflict)).toBe(conflict);
  const waiting = decide([silent("home"), reported("other", 5)]);
  expect(x.epochCheckProblem(decide([reported("home")], waiting))).toBe(x.epochCheckProblem(conflict));
});

it("checks a volume that was saved before its first confirmation", () => {
  const saved = { ...SAVED, metadata: { ...SAVED.metadata, resourceVersion: "5" }, status: { phase: "Bound" } };
  expect(isServed(decide([reported("home"), reported("other", 1)], saved))).toBe(false);
});

it("writes to the kept volume of a deleted claim only once it is retained, since a write hides the restore", () => {
  const annotations = { [x.VOLUME_RELEASED_AT]: "2026-01-01T00:00:00Z" };
  const saved = (persistentVolumeReclaimPolicy: string): PersistentVolume => ({
    metadata: { ...SAVED.metadata, annotations, resourceVersion: "5" },
    spec: { ...SAVED.spec, persistentVolumeReclaimPolicy },
    status: { ...SAVED.status, phase: "Released" },
  });
  expect(decide([reported("home")], saved("Delete"))).toEqual(saved("Delete"));
  expect(isServed(decide([reported("home")], saved("Retain")))).toBe(true);
});

it("finds no conflict in a switch that the restored record has not completed", () => {
  const volume = x.withRecord(SAVED, { operation: { phase: "Switching", node: "other" } as x.Replacement });
  expect(x.recordOf(decide([reported("home"), reported("other", 5)], volume)).check?.phase).toBe("Waiting");
});

it("sets aside the newer folder of a late home, whose standbys have started without it", () => {
  const generation: x.Generation = { id: "g", workload: "db", members: [], phase: "Running" };
  expect(stateOf(x.withGeneration(SAVED, generation), "home", 5)).toBe("Newer");
  expect(stateOf(x.withGeneration(decide([reported("home")]), generation), "home", 5)).toBe("Unknown");
});

it("lets a stolen node neither block a confirmed volume, nor end its standbys, nor exhaust its epochs", () => {
  const volume = decide([reported("home")]);
  expect(decide([reported("home", 1e15), reported("thief", 99)], volume)).toBe(volume);
  const replicated = x.withGeneration(volume, { id: "g", workload: "db", members: [], phase: "Running" });
  expect(decide([reported("home", 5)], replicated)).toBe(replicated);
  expect(x.epochOf(decide([reported("home", 5)], volume))).toBe(6);
});
