import { PROJECTS, type Project, type ProjectRelease, decodeStrict } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { FIRST_STATES, type Release, type ReleaseState, UNSETTLED, nextStates, phaseOf } from "./states.ts";
import { releaseIn, storedRelease } from "./stored.ts";

function successors(state: ReleaseState): ReleaseState[] {
  const [kind, step] = state.split(".");
  const next = step === undefined ? [] : nextStates({ kind, step } as Release);
  return UNSETTLED.some((one) => next.includes(one)) ? [...next, `${kind}.Done` as ReleaseState] : next;
}

/** Returns `state` and all states that can follow it without a new spec. */
function reachableFrom(state: ReleaseState): ReleaseState[] {
  const found = new Set([state]);
  for (const one of found) for (const next of successors(one)) found.add(next);
  return [...found];
}

const RUNNING = FIRST_STATES.flatMap(reachableFrom).filter((state) => state.includes("."));

describe("the table of transitions", () => {
  it("lets a release end from each state", () => {
    expect(RUNNING.filter((state) => !reachableFrom(state).includes("Failed"))).toEqual([]);
  });

  it("takes no backup, restores no data and does not succeed on the way back", () => {
    const states = reachableFrom("AutomaticRollback.Plan");
    expect(states.filter((state) => /Backup|Restore|Return|Succeeded/.test(state))).toEqual([]);
    expect(states).toContain("Reinstatement.Plan");
  });

  it("lets only a version that has stayed recover, and no automatic rollback", () => {
    const recovering = RUNNING.filter((state) => successors(state).includes("Recovered"));
    expect(new Set(recovering)).toEqual(new Set(["Update.Done", "Rollback.Done", "Reinstatement.Done"]));
  });

  it("ends a reinstatement as failed, until it recovers", () => {
    const others = reachableFrom("Reinstatement.Plan").filter((state) => !state.startsWith("Reinstatement."));
    expect(others).toEqual(["Failed", "Recovered"]);
  });

  it("begins no return from the switch, since the pods have passed", () => {
    const next = RUNNING.filter((state) => state.endsWith(".Switch")).flatMap(successors);
    expect(new Set(next.map((state) => state.split(".").at(-1)))).toEqual(new Set(["Replan", "Failed", "Done"]));
  });

  it("deletes what has left a version only after its verdict", () => {
    const before = RUNNING.filter((state) => successors(state).some((next) => next.endsWith(".Prune")));
    expect(new Set(before)).toEqual(new Set(["Update.Verify", "Rollback.Verify", "AutomaticRollback.Verify"]));
  });
});

const source = { secretName: "v2", digest: "d2" };
const SHARED = {
  startedAt: 1_800_000_000_000,
  source,
  baseline: {
    services: ["web"],
    running: ["web"],
    unready: [],
    endpoints: [{ service: "web", port: "http", host: "shop.example", path: "/", grade: 3 }],
    holdings: { mounts: [{ service: "web", target: "/data", claim: "data", isReadOnly: false }], privileges: [] },
    restartedAt: { web: "" },
  },
  skipped: [],
  changed: ["web"],
};
const remains = { source, revision: 2, working: ["web"], others: [], tasks: ["migrate"] };
const applied = { obsolete: [], held: [], omitted: [], stamps: { "Deployment/web": "uid/1f" } };

/** The checkpoints that 0.5.0 writes, each with its state and its phase. */
const OLD_CHECKPOINTS: [Partial<ProjectRelease>, string, string][] = [
  [{ step: "Plan", stale: [], hasSuperseded: true, removesOrphans: true }, "Update.Plan", "Applying"],
  [{ step: "Plan", data: { type: "Backup" } }, "Update.Backup", "Applying"],
  [{ step: "Plan", data: { type: "Done" } }, "Update.Replan", "Applying"],
  [{ step: "Plan", ...applied }, "Update.Replan", "Applying"],
  [{ step: "Verify", data: { type: "Done" }, ...applied }, "Update.Verify", "Verifying"],
  [{ step: "Return", remains, ...applied }, "Update.Return", "Verifying"],
  [{ step: "Prune", isRollback: true, ...applied }, "Rollback.Prune", "Pruning"],
  [{ step: "Plan", isRollback: true, data: { type: "Restore", stopping: ["uid"] } }, "Rollback.Restore", "Applying"],
  [{ step: "Done", isRollback: true, data: { type: "Restore" } }, "Rollback.Done", "Applying"],
  [{ step: "Clear", returnsTo: 1, remains, obsolete: ["uid"] }, "AutomaticRollback.Clear", "RollingBack"],
  [{ step: "Apply", stays: "revision 2 stays" }, "Reinstatement.Apply", "Applying"],
];

/** Passes a checkpoint through the API's decoder, which rejects any field that the schema lacks. */
function read(release: Partial<ProjectRelease>): Release {
  const sent: unknown = JSON.parse(JSON.stringify({ metadata: { name: "shop" }, spec: {}, status: { release } }));
  return releaseIn(decodeStrict<Project>(PROJECTS, sent).object)!;
}

describe.each(OLD_CHECKPOINTS)("the checkpoint %j of 0.5.0", (fields, state, phase) => {
  const old = { ...SHARED, ...fields };

  it(`is in the state ${state}`, () => {
    const release = read(old);
    expect([`${release.kind}.${release.step}`, phaseOf(release)]).toEqual([state, phase]);
  });

  it("stays the same release when it is stored again", () => {
    expect(read(storedRelease(read(old)))).toEqual(read(old));
  });

  it("keeps the fields with which a leader of 0.5.0 continues", () => {
    const { data, ...kept } = old;
    const stored = storedRelease(read(old));
    expect(stored).toMatchObject(kept);
    if (old.step === "Plan" && data !== undefined) expect(stored.data).toEqual(data);
  });
});
