/** Goal: whatever is served has each acknowledged row, and no row that a restore has removed. The World checks both. */
import type { Pod } from "@trireme/api";
import { createPrng } from "@trireme/base";
import * as x from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { World } from "../../../testing/standbys-world.ts";
import { withAnnotations } from "../persistentvolume/claim-decision.ts";

function release(world: World, replicas: number, order?: string[]): World {
  world.release(replicas);
  world.converge(order);
  return world;
}

/** A database with data, whose members 0, 1 and 2 are on n1, n2 and n3. */
const enabled = (): World => release(release(new World(), 1), 3);
const nodesOf = ({ generation }: World) => generation?.members.map((place) => place?.node);
const stateOf = (world: World, suffix = "") => world.state.get(x.scopeOf(world.generation!) + suffix)!;

/** Returns the node that acknowledges a write now. */
function primaryOf(world: World): string | undefined {
  const before = world.acknowledged.at(-1);
  world.write();
  const row = world.acknowledged.at(-1)!;
  return row !== before && world.folders.get(world.home)?.includes(row) ? world.home : undefined;
}

function lose(world: World, ...nodes: string[]): World {
  for (const node of nodes) world.setUp(node, false);
  world.converge();
  return world;
}

describe("the wrong results of a prototype with one claim for each member", () => {
  it("a standby does not undo a restore", () => {
    const world = enabled();
    const removed = world.acknowledged.at(-1);
    world.replace("snapshot");
    // The standbys start and run for election first.
    world.converge(["n3", "n2", "n1"]);
    expect(x.replacementOf(world.volume)?.phase).toBe("Done");
    expect(primaryOf(world)).toBe("n1");
    expect([...world.folders.values()].flat()).not.toContain(removed);
  });

  it("no row is lost if the standbys are enabled again, and the newest member starts late", () => {
    const world = lose(enabled(), "n1");
    world.setUp("n1", true);
    // The agents of the former standbys are late too, so they still have their folders.
    const stale = [new Map(world.folders), new Map(world.stamps)] as const;
    expect(primaryOf(release(world, 1))).toBe("n2");
    for (const node of ["n1", "n3"]) {
      world.folders.set(node, stale[0].get(node)!);
      world.stamps.set(node, stale[1].get(node)!);
    }
    world.release(3);
    world.runAgent("n2");
    world.converge(["n1", "n3"]);
    expect(x.lastHolderOf(stateOf(world))).toBeUndefined();
    world.converge(["n1", "n3", "n2"]);
    expect(primaryOf(world)).toBe("n2");
  });
});

it("moves the home after the lock, and keeps the generation while the database is stopped", () => {
  const world = lose(enabled(), "n1");
  expect(world.volume.spec.local?.path).toBe("/n2/pv");
  const { generation } = world;
  expect(release(world, 0).generation).toEqual(generation);
  expect(primaryOf(release(world, 3))).toBe("n2");
  expect(world.decide().actions).toEqual([]);
});

describe("the lock of a primary", () => {
  /** Declares a node dead, whether or not its pods still run. */
  function declareDead(world: World, name: string, resourceVersion = `${world.revision}`): World {
    const node = world.nodes.get(name)!;
    const { status } = x.deathPatch(node, 0)!.body;
    world.nodes.set(name, { ...node, metadata: { ...node.metadata, resourceVersion }, status });
    return world;
  }
  const holderAfter = (world: World): string | undefined => {
    world.control();
    return x.holderOf(stateOf(world));
  };

  it("is released once its node is dead, and a standby then has all rows", () => {
    const world = declareDead(enabled(), "n1");
    expect(holderAfter(world)).toBeUndefined();
    expect(x.lastHolderOf(stateOf(world))).toBe("db-0");
    expect(primaryOf(lose(world, "n1"))).toBe("n2");
  });

  it("is kept if its node only misses heartbeats, if a standby's node is dead, or if it was renewed since", () => {
    const silent = enabled();
    silent.setUp("n1", false);
    for (const world of [silent, declareDead(enabled(), "n2"), declareDead(enabled(), "n1", "1")])
      expect(holderAfter(world)).toBe("db-0");
  });

  it.each([
    [{ tags: { votes: true } }, undefined],
    [{ state: "running" }, "db-0"],
  ])("is released only if no member has the kit of 0.5.0: %j", (report, holder) => {
    const world = declareDead(enabled(), "n1");
    const standby = world.pods.at(-1)!;
    Object.assign(standby.metadata, withAnnotations(standby, { [x.MEMBER_STATUS]: JSON.stringify(report) }).metadata);
    expect(holderAfter(world)).toBe(holder);
  });
});

it("serves the data of a leader that the cache has missed", () => {
  const world = enabled();
  world.release(1);
  world.runAgent("n1");
  world.createPods();
  world.elect("n2");
  world.write(["n3"]);
  for (let i = 0; i < 5; i++) world.control({ isFresh: false });
  expect(world.generation?.phase).toBe("Ending");
  world.converge();
  expect([primaryOf(world), world.state.size, world.folders.size]).toEqual(["n2", 0, 1]);
});

it("keeps the standbys' data while the last leader's node is down", () => {
  const world = enabled();
  world.setUp("n1", false);
  expect(release(world, 1).decide().event?.reason).toBe("GenerationKept");
  expect(primaryOf(release(world, 3))).toBe("n2");
});

it("restores while the node of the first member is down, which returns as a standby", () => {
  const world = lose(enabled(), "n1");
  world.replace("snapshot");
  world.converge();
  expect([primaryOf(world), nodesOf(world)]).toEqual(["n2", ["n2", "n3", "n4"]]);
  world.setUp("n1", true);
  world.elect("n1");
  world.converge();
  expect([primaryOf(world), world.folders.has("n1")]).toEqual(["n2", false]);
});

it("keeps the data for an undo on the node that has led last, and fails a move that a failover has overtaken", () => {
  for (const source of ["snapshot", "move"] as const) {
    const world = enabled();
    world.replace(source, source === "move" ? "n4" : "n1");
    world.elect("n2");
    world.converge();
    const { copies, operation } = x.recordOf(world.volume);
    expect([operation?.phase, copies?.kept?.node, primaryOf(world)]).toEqual(
      source === "move" ? ["Failed", undefined, "n2"] : ["Done", "n2", "n1"],
    );
  }
});

it("keeps the standbys' data if the leader's node fails while a move stops the members", () => {
  const world = enabled();
  world.replace("move", "n4");
  while (!x.volumeBlockedReason(world.volume)) world.advance();
  world.setUp("n1", false);
  world.control();
  expect(world.generation?.phase).toBe("Running");
});

it("starts a generation beside a member that the last one has placed, but not marked", () => {
  const world = release(new World(), 0);
  world.replicas = 3;
  world.createPods();
  Object.assign(world.pods[0]!.spec, { nodeName: "n1" });
  expect(world.decide().event?.reason).toBe("GenerationStarted");
});

it("lets no other pod end the generation of a running database, or start beside a plain one", () => {
  const world = enabled();
  const other: Pod = { metadata: { name: "other" }, spec: { containers: [] } };
  world.pods.push(other);
  world.converge();
  expect([other.spec.nodeName, world.generation?.phase]).toEqual([undefined, "Running"]);
  expect(release(world, 0).pods).toEqual([]);
  world.pods.push({ metadata: { name: "other" }, spec: { containers: [] } });
  world.converge();
  expect([primaryOf(world), world.generation]).toEqual(["n1", undefined]);
  world.replicas = 3;
  expect(world.decide().actions).toEqual([]);
});

it("repairs the marks of a member, and stops one with those of another generation", () => {
  const world = enabled();
  Object.assign(world.pods[1]!.metadata.annotations!, { [x.SEED]: "true" });
  Object.assign(world.pods[2]!.metadata.annotations!, { [x.GENERATION]: "other" });
  expect(world.decide().actions).toMatchObject([
    { type: "markPod", pod: world.pods[1], isSeed: false },
    { type: "stopPod", pod: world.pods[2], isForced: false },
  ]);
});

it("adds standbys to a generation, and starts a new one for fewer", () => {
  const world = enabled();
  const { id } = world.generation!;
  expect([release(world, 4).generation?.id, nodesOf(world)]).toEqual([id, ["n1", "n2", "n3", "n4"]]);
  expect(release(world, 3).generation?.id).not.toBe(id);
});

it("gives an ordinal another node only once its own is removed, and a leader can fill it", () => {
  const world = lose(enabled(), "n2");
  expect(nodesOf(world)).toEqual(["n1", "n2", "n3"]);
  world.setUp("n1", false);
  world.remove("n2");
  world.control();
  expect(nodesOf(world)).toEqual(["n1", "n2", "n3"]);
  world.converge();
  expect([primaryOf(world), nodesOf(world)]).toEqual(["n3", ["n1", "n4", "n3"]]);
});

it("neither starts nor ends a generation until the epoch is confirmed after a restore of the cluster's state", () => {
  for (const [world, replicas] of new Map([
    [release(new World(), 1), 3],
    [enabled(), 1],
  ])) {
    const epoch = x.epochOf(world.volume);
    world.volume = x.withRecord(world.volume, { confirmedRevision: -1e9 });
    expect(x.epochOf(release(world, replicas).volume)).toBe(epoch);
    expect(x.generationOf(world.volume)?.phase).not.toBe("Ending");
    world.volume = x.withRecord(world.volume, { confirmedRevision: 0 });
    expect(x.epochOf(release(world, replicas).volume)).toBe(epoch + 1);
  }
});

it("continues no end of a generation from a restored record until its epoch is confirmed", () => {
  const world = enabled();
  const ending = x.withGeneration(world.volume, { ...x.generationOf(world.volume)!, phase: "Ending" });
  world.volume = x.withRecord(ending, { confirmedRevision: -1e9 });
  expect(x.epochOf(release(world, 1).volume)).toBe(x.epochOf(ending));
});

describe("an election is reopened", () => {
  const withVoters = (world: World, sync_standby: string, quorum: string): World => {
    world.store(withAnnotations(stateOf(world, "-sync"), { leader: "db-0", sync_standby, quorum }));
    return world;
  };
  const votersOf = (world: World) => stateOf(world, "-sync").metadata.annotations;

  it("after a restore of the cluster's state, and no folder counts until it has ended", () => {
    const world = withVoters(enabled(), "db-1", "0");
    const { volume } = world;
    const state = new Map(world.state);
    lose(world, "n1").setUp("n1", true);
    release(world, 0);
    Object.assign(world, { volume, state, revision: world.revision + 1e9 });
    world.control({ writes: 1 });
    expect(release(world, 1).generation?.phase).toBe("Running");
    expect(x.leadingPlace(world.generation!, stateOf(world))).toBeUndefined();
    expect(votersOf(world)).toEqual({ leader: "none", sync_standby: "db-0,db-1,db-2", quorum: "1" });
    expect(primaryOf(release(world, 3))).toBe("n2");
  });

  it("if the standbys' nodes are removed while the database is stopped", () => {
    const world = release(withVoters(enabled(), "db-1,db-2", "1"), 0);
    world.store(withAnnotations(stateOf(world), { leader: undefined }));
    for (const node of ["n2", "n3"]) {
      world.remove(node);
      world.converge();
    }
    expect(votersOf(world)).toEqual({ leader: "none", sync_standby: "db-0", quorum: "0" });
    expect(x.lastHolderOf(stateOf(world))).toBe("db-0");
  });

  it("once so many members are removed with the leader that the rest has no quorum", () => {
    const world = withVoters(enabled(), "db-1,db-2", "1");
    world.setUp("n2", false);
    world.remove("n1");
    world.control();
    expect(votersOf(world)?.["quorum"]).toBe("1");
    world.remove("n2");
    world.control({ writes: 1 });
    world.control();
    expect(votersOf(world)).toEqual({ leader: "none", sync_standby: "db-2", quorum: "0" });
    expect(world.decide().actions).toEqual([]);
  });
});

it("serves the right data in random histories of faults, releases, restores and moves", () => {
  const first = Number(process.env["TRIREME_SEED"] ?? 1);
  const runs = Number(process.env["TRIREME_RUNS"] ?? 40);
  for (let seed = first; seed < first + runs; seed++) {
    const world = new World();
    const prng = createPrng(seed);
    const pick = <T>(all: readonly T[]): T => all[Math.floor(prng.next() * all.length)]!;
    const node = (): string => pick([...world.nodes.keys()]);
    const faults = [
      () => world.setUp(node(), prng.next() < 0.7),
      () => world.setUp(node(), true),
      () => world.release(pick([0, 1, 3, 3, 3, 4])),
      () => world.replace(pick(["snapshot", "move"] as const), pick([world.home, node()])),
    ];
    const steps = [
      () => world.control({ isFresh: prng.next() < 0.5, writes: pick([1, 2, Infinity]) }),
      () => world.createPods(),
      () => world.runAgent(node()),
      () => world.elect(node()),
      () => world.write([node(), node()]),
      () => world.advance(),
    ];
    const run = (): void => {
      for (let step = 0; step < 1000; step++) pick(prng.next() < 0.03 ? faults : steps)();
      for (const name of world.nodes.keys()) world.setUp(name, true);
      world.converge();
      if (!primaryOf(release(world, pick([1, 3])))) throw new Error("nothing is served");
    };
    expect(run, `TRIREME_SEED=${seed}`).not.toThrow();
  }
});
