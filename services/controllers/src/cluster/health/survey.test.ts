import { PINGS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { ROUND_MS, Survey } from "./survey.ts";

interface Faults {
  /** The pongs that a node receives from a peer in one round. */
  readonly pongs?: (from: string, to: string) => number;
  /** The machines that do not respond to the controller. */
  readonly silent?: readonly string[];
  readonly unready?: readonly string[];
  readonly delayMs?: number;
  readonly offsetMs?: number;
}

/** Nodes whose names are also their addresses. */
class Cluster {
  readonly pinged = new Set<string>();
  private readonly survey = new Survey();
  private readonly sent = new Map<string | undefined, number[]>();
  private readonly names: string[];
  private now = 0;
  private ids = 0;

  constructor(size: number) {
    this.names = Array.from({ length: size }, (_, i) => `n${i}`);
  }

  run(rounds: number, { delayMs = 0, offsetMs = 0, pongs = () => PINGS.count, silent, unready }: Faults = {}) {
    const machines = this.names.map((name) => {
      return { name, address: name, node: { gateway: name, isReady: !unready?.includes(name) } };
    });
    for (let i = 0; i < rounds; i++, this.now += ROUND_MS) {
      this.survey.startRound(machines, { wall: this.now, monotonic: this.now }, () => `${this.ids++}`);
      for (const { address, query } of this.survey.pending().filter((one) => !silent?.includes(one.address))) {
        expect(query.peers.length).toBeLessThanOrEqual(PINGS.peers);
        for (const peer of query.peers) this.pinged.add(`${address} ${peer}`);
        this.sent.set(
          query.id,
          query.peers.map((peer) => pongs(address, peer)),
        );
        const status = { down: [], restarting: [], hasPods: true };
        const at = this.now + delayMs;
        const response = { id: query.id, time: at + offsetMs, status, pongs: this.sent.get(query.previous) };
        this.survey.receive({ type: "response", ...response }, { wall: at, monotonic: at });
      }
    }
    return this.survey.evidence(this.now);
  }

  broken(rounds: number, faults?: Faults): string[] {
    return [...this.run(rounds, faults)].flatMap(([name, { brokenPaths }]) => brokenPaths.map((to) => `${name} ${to}`));
  }
}

const between = (pair: string, pongs: number) => (from: string, to: string) =>
  pair === `${from} ${to}` ? pongs : PINGS.count;

it("finds heavy loss, which lasts until a round loses nothing", () => {
  const cluster = new Cluster(3);
  expect(cluster.broken(9, { pongs: between("n0 n1", 8) })).toEqual([]);
  expect(cluster.broken(2, { pongs: between("n0 n1", 7) })).toEqual(["n0 n1"]);
  expect(cluster.broken(9, { pongs: between("n0 n1", 9) })).toEqual(["n0 n1"]);
  expect(cluster.broken(2)).toEqual([]);
});

it("blames no path for a machine that is dead, paused or without a monitor", () => {
  const dead = { silent: ["n1"], pongs: (_: string, to: string) => (to === "n1" ? 0 : PINGS.count) };
  const cluster = new Cluster(3);
  cluster.run(3);
  for (const faults of [dead, {}, dead, dead, dead, dead]) expect(cluster.broken(1, faults)).toEqual([]);
  expect(cluster.run(1, dead).get("n1")).toMatchObject({ isSilent: true, arePodsReachable: false });
  expect(new Cluster(3).run(9, dead).get("n1")).toMatchObject({ isSilent: false, status: undefined });
});

it.each(["n0", "n2"])("finds a broken path between the controller's machine %s and another", (leader) => {
  const cut = { silent: ["n1"], pongs: between(`${leader} n1`, 0) };
  const cluster = new Cluster(3);
  cluster.run(3);
  cluster.run(1, cut);
  for (let round = 0; round < 9; round++) expect(cluster.broken(1, cut)).toEqual([`${leader} n1`]);
  expect(cluster.broken(2)).toEqual([]);
  // A new leader has never had a response of that machine.
  const next = new Cluster(3);
  expect(next.broken(2, cut)).toEqual([`${leader} n1`]);
  expect(next.broken(4, { silent: ["n1"], pongs: (_, to) => (to === "n1" ? 0 : PINGS.count) })).toEqual([]);
});

it("finds the pods of a node that has only lost the servers", () => {
  expect(new Cluster(2).run(9, { silent: ["n1"], unready: ["n1"] }).get("n1")!.arePodsReachable).toBe(true);
});

it("pings all pairs of a large cluster in turn, and keeps a bounded number of broken paths", () => {
  const cluster = new Cluster(50);
  expect(cluster.broken(20, { pongs: between("n3 n40", 0) })).toEqual(["n3 n40"]);
  expect(cluster.pinged.size).toBe(50 * 49);
  expect(cluster.broken(3, { pongs: () => 0 })).toHaveLength(16);
});

it("does not take a late response for a wrong clock", () => {
  expect(new Cluster(1).run(1, { delayMs: 4000 }).get("n0")!.offsetMs).toBe(0);
  expect(new Cluster(1).run(1, { offsetMs: -60_000 }).get("n0")!.offsetMs).toBe(-60_000);
});
