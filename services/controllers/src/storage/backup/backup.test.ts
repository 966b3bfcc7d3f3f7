/** Goal: the controller's decisions. Method: they are applied at once, and the tests report for the nodes. */
import { HOSTNAME_LABEL, type ProjectBackup, type ProjectBackupStatus, formatTime } from "@trireme/api";
import * as x from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { advance } from "./advance.ts";
import type { Observed } from "./observed.ts";
import { expiredBackups, nextBackupTime } from "./schedule.ts";

const HOUR = 3600_000;

/** The claims `rows` on n1 and `files` on n2, with hourly backups. */
class World {
  backups: ProjectBackup[] = [];
  others: ProjectBackup[] = [];
  ready = ["n1", "n2"];
  lists: Record<string, x.VolumeSnapshot[]> = {};
  changes: Partial<Observed> = {};
  now = 1000;
  private revision = 0;

  get observed(): Observed {
    const members = Object.entries({ rows: "n1", files: "n2" }).map(([name, node]) => {
      const snapshots = this.lists[name];
      const metadata = { name, labels: { [HOSTNAME_LABEL]: node }, creationTimestamp: formatTime(0) };
      const volume = {
        metadata,
        spec: { claimRef: { namespace: "shop", name } },
        status: { data: { copies: { snapshots } } },
      };
      return { claim: { metadata, spec: {}, status: { data: { snapshots } } }, volume };
    });
    return {
      backups: this.backups,
      members,
      now: this.now,
      project: undefined,
      isRestoring: false,
      running: [...this.others, ...this.backups.filter(({ status }) => status?.phase === "Running")],
      node: (name) => ({
        metadata: { name },
        status: { conditions: [{ type: "Ready", status: this.ready.includes(name) ? "True" : "Unknown" }] },
      }),
      settings: x.clusterSettings({ "backup.peers": "on", "backup.schedule": "0 * * * *" }),
      cutoff: (ms) => this.now - ms,
      ...this.changes,
    };
  }

  get status(): ProjectBackupStatus {
    return this.backups.at(-1)!.status ?? {};
  }

  request(cause = "Request"): this {
    const metadata = { name: `b${this.backups.length}`, namespace: "shop", creationTimestamp: formatTime(this.now) };
    this.backups.push({ metadata, spec: { cause } });
    return this.run();
  }

  run(): this {
    for (let next = advance(this.observed); next; next = advance(this.observed)) {
      const stored = { ...next, metadata: { ...next.metadata, resourceVersion: String(++this.revision) } };
      this.backups = this.backups.map((one) => (one.metadata.name === stored.metadata.name ? stored : one));
    }
    return this;
  }

  report(phase: string, ...nodes: string[]): this {
    const { pause } = this.status;
    for (const node of this.status.nodes!) if (nodes.includes(node.name)) Object.assign(node, { phase, pause });
    return this.run();
  }

  /** Lets the nodes that take part finish. The volumes in `failures` get no snapshot. */
  complete(failures: Record<string, string> = {}): this {
    const nodes = x.activeNodes(this.status).map(({ name }) => name);
    this.report("Prepared", ...nodes);
    for (const volume of this.status.volumes!.filter(({ node }) => nodes.includes(node!))) {
      const { name } = volume;
      Object.assign(volume, name in failures ? { message: failures[name] } : { snapshot: "s" });
      if (volume.snapshot)
        this.lists[name] = [{ id: "s", at: Date.parse(this.status.time!) }, ...(this.lists[name] ?? [])];
    }
    return this.report("Finished", ...nodes);
  }
}

describe("a backup", () => {
  it("pauses once all nodes are prepared, and again with another time if one was disturbed", () => {
    const world = new World().request().report("Prepared", "n1");
    expect(world.status.pause).toBeUndefined();
    expect(world.report("Prepared", "n2").status).toMatchObject({ pause: 1, time: formatTime(1000) });
    world.now = 5000;
    expect(world.report("Prepared", "n1").report("Paused", "n2").status.pause).toBe(1);
    expect(world.report("Captured", "n2").status).toMatchObject({ pause: 2, time: formatTime(5000) });
    expect(world.report("Captured", "n1", "n2").status.pause).toBe(2);
  });

  it("waits while another backup pauses one of its nodes, but not beyond the limit of a pause", () => {
    const world = new World();
    const status = { pause: 1, time: formatTime(world.now), nodes: [{ name: "n2", phase: "Paused", pause: 1 }] };
    world.others = [{ metadata: { name: "other" }, spec: {}, status }];
    expect(world.request().report("Prepared", "n1", "n2").status.pause).toBeUndefined();
    world.now += 31_000;
    expect(world.run().status.pause).toBe(1);
  });

  it("never has the time of an earlier set", () => {
    const world = new World().request().complete().request().report("Prepared", "n1", "n2");
    expect([world.backups[0]!.status!.phase, world.status.time]).toEqual(["Succeeded", undefined]);
  });

  it.each([
    ["Schedule", "Succeeded", "good", 2],
    ["Schedule", "Failed", "failed", 2],
    ["Schedule", "RolledBack", "failed", 1],
    ["Release", "Applying", undefined, 1],
  ])("with the cause %s of a project in the phase %s has the revision that runs", (cause, phase, outcome, expected) => {
    const revisions = [
      { revision: 1, outcome: "good" },
      { revision: 2, outcome },
    ];
    const world = Object.assign(new World(), { changes: { project: { status: { phase, revisions } } } as object });
    expect(world.request(cause).complete().status.revision).toBe(expected);
  });

  it("fails if a node dies, and the other node still saves its volume", () => {
    const world = new World().request().report("Prepared", "n1", "n2").report("Prepared", "n1");
    world.ready = ["n1"];
    expect(world.run().complete().status).toMatchObject({
      phase: "Failed",
      reason: "NodeUnavailable",
      volumes: [{ snapshot: "s" }, { reason: "NodeUnavailable" }],
    });
    expect(x.snapshotSet(world.observed.members.map(({ volume }) => x.snapshotsOf(volume)))).toBeUndefined();
  });

  it("does not succeed with a snapshot that its volume does not list", () => {
    const world = new World().request();
    for (const volume of world.status.volumes!) volume.snapshot = "s";
    expect(world.report("Finished", "n1", "n2").status.phase).toBe("Failed");
  });

  it("waits a minute for the end of a replacement, and then omits that volume", () => {
    const world = new World();
    const { members } = world.observed;
    members[0]!.volume.status!.data!.operation = { id: "r", phase: "Switching" } as x.Replacement;
    world.changes = { members };
    expect(world.request().status).toEqual({});
    world.now += 60_000;
    expect(world.run().status).toMatchObject({ volumes: [{ reason: "VolumeBusy" }, {}], nodes: [{ name: "n2" }] });
  });

  it.each([
    ["BackupsDisabled", { settings: x.clusterSettings({ "backup.peers": "off" }) }],
    ["NoVolumes", { members: [] }],
  ])("fails at once with the reason %s", (reason, changes) => {
    const conditions = [{ type: "Finished", status: "True", reason: "Failed" }];
    expect(Object.assign(new World(), { changes }).request().status).toMatchObject({ reason, conditions });
  });

  it("fails after a day", () => {
    const world = new World().request();
    world.now += 24 * HOUR;
    expect(world.run().status.phase).toBe("Running");
    world.now += 1;
    expect(world.run().status).toMatchObject({ phase: "Failed", reason: "Timeout" });
  });

  it("blames a lost node only for its own volumes, and keeps the failure that it has reported", () => {
    const world = new World().request();
    world.status.volumes!.push({ name: "logs", node: "n2", message: "no room" });
    world.ready = ["n1"];
    const { nodes, volumes } = world.run().status;
    expect(nodes).toEqual([{ name: "n1" }, { name: "n2", phase: "Finished" }]);
    expect(volumes!.map(({ message }) => message)).toEqual([undefined, 'node "n2" is not available', "no room"]);
  });

  it("succeeds once the claims list its snapshots, and reports a failed second copy", () => {
    const world = new World().request().report("Prepared", "n1", "n2");
    for (const volume of world.status.volumes!) {
      Object.assign(volume, { snapshot: "s", message: "no peer" });
      world.lists[volume.name] = [{ id: "s", at: world.now }];
    }
    world.changes = { members: world.observed.members.map((one) => ({ ...one, claim: { ...one.claim, status: {} } })) };
    expect(world.report("Finished", "n1", "n2").status.phase).toBe("Running");
    world.changes = {};
    const message = "volume rows, files: no peer";
    expect(world.run().status).toMatchObject({ phase: "Succeeded", reason: "SecondCopyFailed", message });
  });

  it("is refused while five others wait, and waits while a node runs four", () => {
    const world = new World();
    world.others = Array.from({ length: 4 }, () => ({
      metadata: { name: "" },
      spec: {},
      status: { nodes: [{ name: "n1" }] },
    }));
    for (let i = 0; i < 7; i++) world.request();
    expect(world.backups.flatMap(({ status }) => status?.reason ?? status?.phase ?? [])).toEqual(["TooManyRequests"]);
  });
});

describe("the schedule", () => {
  const saved = (): World => Object.assign(new World(), { now: HOUR }).request().complete();

  it("is due at its next time, and not during a backup or a restore", () => {
    expect([nextBackupTime(new World().observed), nextBackupTime(saved().observed)]).toEqual([HOUR, 2 * HOUR]);
    expect(nextBackupTime(saved().request().observed)).toBe(Infinity);
    expect(nextBackupTime({ ...saved().observed, isRestoring: true })).toBe(Infinity);
  });

  it.each([
    ["was held by a removed node", []],
    ["is on the volume's own node", [{ id: "s", at: HOUR, holder: "n1" }]],
    ["is dated by a wrong clock", [{ id: "s", at: 900 * HOUR }]],
  ])("is due if the only copy %s", (_, list) => {
    const world = Object.assign(saved(), { now: 1.5 * HOUR });
    world.lists["rows"] = list;
    expect(nextBackupTime(world.observed)).toBe(world.now);
  });

  it("goes on without the volume of a node that is not ready", () => {
    const world = Object.assign(saved(), { now: 2 * HOUR, ready: ["n1"] });
    expect(world.request().complete().status.phase).toBe("Failed");
    expect(nextBackupTime(world.observed)).toBe(3 * HOUR);
  });

  it("waits no longer than a day after a failure, whatever pause a node has reported", () => {
    const world = Object.assign(saved(), { now: 2 * HOUR }).request();
    world.status.nodes![1]!.pauseMilliseconds = 2 ** 31 - 1;
    expect(nextBackupTime(world.complete({ files: "no room" }).observed)).toBe(26 * HOUR);
  });

  it("retries a failing volume with a backoff, which does not delay the others", () => {
    const world = Object.assign(saved(), { now: 2 * HOUR });
    const delays = Array.from({ length: 9 }, () => {
      const before = world.request().complete({ files: "no room" }).now;
      world.now = nextBackupTime(world.observed);
      return (world.now - before) / 1000;
    });
    expect(delays).toEqual([15, 30, 60, 120, 240, 480, 960, 1695, 3600]);
  });

  it("keeps the ten newest failures, and an older one that a release records", () => {
    const world = new World();
    for (let i = 0; i < 12; i++) world.request().complete({ rows: "no room", files: "no room" });
    Object.assign(world.changes, { project: { status: { revisions: [{ backup: "b0" }] } } });
    expect(expiredBackups(world.observed).map(({ metadata }) => metadata.name)).toEqual(["b1"]);
  });

  it.each([
    ["2", 49 * HOUR, 0],
    ["2", 49 * HOUR + 1, 1],
    ["-1", 9000 * HOUR, 0],
  ])("with keep-days %s, expires a backup of deleted claims by its age: %i", (days, now, count) => {
    const changes = { members: [], settings: x.clusterSettings({ "backup.keep-days": days }) };
    expect(expiredBackups(Object.assign(saved(), { now, changes }).observed)).toHaveLength(count);
  });

  it("deletes a backup once a volume no longer lists its instant", () => {
    const world = saved();
    expect(expiredBackups(world.observed)).toEqual([]);
    world.lists["files"] = [];
    expect(expiredBackups(world.observed)).toEqual(world.backups);
  });
});
