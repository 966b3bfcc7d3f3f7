import { EXCLUDED_FROM_LOAD_BALANCERS, type Node } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type Round, candidatesOf, confirmationOf, newElection, nextElection, successorWait } from "./election.ts";

const ALL = ["a", "b", "c"];

/** Three candidates. A round of each uses the responses to its pings of the round before. */
class Cluster {
  readonly states = new Map(ALL.map((name) => [name, newElection(false)]));
  readonly phases = new Map<string, Round["phase"]>();
  /** Lost pings, such as `ab` for those from a to b. */
  lost: readonly string[] = [];
  frozen: readonly string[] = [];
  private readonly responses = new Map<string, Map<string, boolean>>();
  private readonly late = new Set<string>();

  run(rounds: number): this {
    for (let i = 0; i < rounds; i++) for (const self of ALL) this.step(self);
    return this;
  }

  private step(self: string): void {
    if (this.frozen.includes(self)) return void this.late.add(self);
    const responses = this.responses.get(self) ?? new Map();
    const phase = this.phases.get(self) ?? "serving";
    const round = { self, candidates: ALL, responses, phase, isLate: this.late.delete(self) };
    this.states.set(self, nextElection(this.states.get(self)!, round));
    const reached = ALL.filter((peer) => !this.frozen.includes(peer) && !this.lost.includes(self + peer));
    this.responses.set(self, new Map(reached.map((peer) => [peer, this.states.get(peer)!.isHolder])));
  }

  with(faults: Partial<Pick<Cluster, "frozen" | "lost">>): this {
    return Object.assign(this, { frozen: [], lost: [] }, faults);
  }

  get holders(): string {
    return ALL.filter((name) => this.states.get(name)!.isHolder).join("");
  }

  get confirmed(): string {
    return ALL.filter((name) => confirmationOf(this.states.get(name)!) !== undefined).join("");
  }
}

const cut = (name: string) => ({ lost: ALL.flatMap((other) => [name + other, other + name]) });
const started = (): Cluster => new Cluster().run(20);

it.each([
  ["cut", cut("a")],
  ["frozen", { frozen: ["a"] }],
])("replaces a holder that is %s within five rounds, and does not move back", (_, fault) => {
  const cluster = started();
  expect(cluster.with(fault).run(3).holders).toBe("a");
  expect(cluster.run(2).holders).toBe("ab");
  expect(cluster.run(30).with({}).run(2).holders).toBe("b");
  expect(cluster.run(30).confirmed).toBe("b");
});

it("serves the address from a minority, but confirms only the holder of the majority", () => {
  expect(started().with(cut("c")).run(30)).toMatchObject({ holders: "ac", confirmed: "a" });
  expect(started().with(cut("a")).run(5)).toMatchObject({ holders: "ab", confirmed: "b" });
  expect(
    started()
      .with({ frozen: ["a", "b"] })
      .run(5).holders,
  ).toContain("c");
});

it("changes the confirmation when a peer returns, so that the holder repeats its announcement", () => {
  const cluster = started().with(cut("c")).run(30);
  const before = confirmationOf(cluster.states.get("a")!);
  expect(confirmationOf(cluster.with({}).run(4).states.get("a")!)).not.toBeOneOf([before, undefined]);
});

it("passes over a node that cannot serve yet, and one that shuts down", () => {
  const cluster = new Cluster();
  cluster.phases.set("a", "starting");
  expect(cluster.run(8).holders).toBe("b");
  cluster.phases.set("b", "starting");
  expect(cluster.run(20).holders).toBe("b");
  cluster.phases.set("b", "leaving");
  expect(cluster.run(12).holders).toBe("c");
});

it.each(["a", "b"])("predicts to two rounds when the address returns after %s has released it", (leaving) => {
  const cluster = new Cluster();
  if (leaving === "b") cluster.phases.set("a", "starting");
  expect(cluster.run(20).holders).toBe(leaving);
  cluster.phases.set("a", "serving").set(leaving, "leaving");
  const rounds = successorWait(cluster.run(1).states.get(leaving)!, leaving, ALL)!;
  expect(cluster.run(rounds).holders).toBe("");
  expect(cluster.run(2).holders).toHaveLength(1);
});

it("has one holder even if only that holder receives the other's responses", () => {
  expect(
    started()
      .with({ lost: ["ba"] })
      .run(30).holders,
  ).toBe("b");
});

it("settles on one confirmed holder after any faults", async () => {
  const links = ALL.flatMap((from) => ALL.map((to) => from + to));
  const fault = fc.record({ lost: fc.subarray(links), frozen: fc.subarray(ALL), rounds: fc.nat(20) });
  await fc.assert(
    fc.property(fc.array(fault, { maxLength: 6 }), (faults) => {
      const cluster = new Cluster();
      for (const { rounds, ...one } of faults) cluster.with(one).run(rounds);
      expect(cluster.with({}).run(10).holders.length).toBeLessThanOrEqual(1);
      const { holders } = cluster.run(20);
      expect(holders).toHaveLength(1);
      expect(cluster.run(30)).toMatchObject({ holders, confirmed: holders });
    }),
  );
});

it("prefers servers as candidates, and omits excluded nodes", () => {
  const node = (last: number, labels = {}): Node => ({
    metadata: { name: `n${last}`, labels },
    status: { addresses: [{ type: "InternalIP", address: `10.0.0.${last}` }] },
  });
  const nodes = [node(1, { [EXCLUDED_FROM_LOAD_BALANCERS]: "" }), node(2), node(3)];
  expect(candidatesOf(nodes, ["10.0.0.1", "10.0.0.3"])).toEqual(["10.0.0.3", "10.0.0.2"]);
});
