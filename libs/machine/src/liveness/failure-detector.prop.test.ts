import { type Prng, createPrng } from "@trireme/base";
import { type MonitorMessage, PROBE_MS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { FailureDetector, MAX_WATCHED, ROUND_MS, type Reachability } from "./failure-detector.ts";

const STEP_MS = 100;
const SEEDS = Array.from({ length: 100 }, (_, seed) => seed);
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `m${i}`);

/** Machines with a detector and a monitor each. */
class Network {
  now = 0;
  /** The share of datagrams that is lost. */
  loss = 0;
  /** One-way cuts, as `FROM>TO`. */
  readonly cuts = new Set<string>();
  readonly off = new Set<string>();
  /** Machines whose processes do not run, while their kernels do. */
  readonly stalled = new Set<string>();
  readonly findings = new Map<string, ReadonlyMap<string, Reachability>>();
  readonly machines: readonly string[];
  private readonly prng: Prng;
  private readonly detectors: ReadonlyMap<string, { readonly detector: FailureDetector; readonly phaseMs: number }>;
  private timers: { readonly at: number; readonly run: () => void }[] = [];

  constructor(seed: number, count = 3) {
    let ids = 0;
    this.prng = createPrng(seed);
    this.machines = namesOf(count);
    const phaseMs = (): number => STEP_MS * this.prng.int(0, ROUND_MS / STEP_MS - 1);
    this.detectors = new Map(
      this.machines.map((name) => [
        name,
        { detector: new FailureDetector(name, () => `${ids++}`), phaseMs: phaseMs() },
      ]),
    );
    this.run(this.prng.int(1000, 3000));
  }

  /** Advances the time, and returns whether any machine was found dead meanwhile. */
  run(ms: number): boolean {
    let hasVerdict = false;
    for (const end = this.now + ms; this.now < end; this.now += STEP_MS) {
      const due = this.timers.filter(({ at }) => at <= this.now);
      this.timers = this.timers.filter(({ at }) => at > this.now);
      for (const { run } of due) run();
      for (const [name, { detector, phaseMs }] of this.detectors) {
        if (!this.runs(name) || this.now % ROUND_MS !== phaseMs) continue;
        for (const { message, to } of detector.startRound({ machines: this.machines, witnesses: this.machines }))
          this.send(name, to, () => this.respond(to, name, message));
        this.findings.set(name, detector.findings());
        hasVerdict ||= [...detector.findings().values()].some(({ type }) => type === "dead");
      }
    }
    return hasVerdict;
  }

  private respond(monitor: string, sender: string, message: MonitorMessage): void {
    const { id } = message;
    const reply = (response: MonitorMessage): void =>
      this.send(monitor, sender, () => this.detectors.get(sender)!.detector.receive(response));
    if (message.type === "ping") return reply({ type: "pong", id });
    if (message.type !== "probe") return;
    const isSilent = !this.passes(monitor, message.address) || !this.passes(message.address, monitor);
    this.timers.push({ at: this.now + (isSilent ? PROBE_MS : 0), run: () => reply({ type: "probed", id, isSilent }) });
  }

  private send(from: string, to: string, deliver: () => void): void {
    if (!this.passes(from, to) || (from !== to && this.prng.next() < this.loss)) return;
    this.timers.push({ at: this.now, run: () => this.runs(to) && deliver() });
  }

  private passes(from: string, to: string): boolean {
    return !this.off.has(from) && !this.off.has(to) && !this.cuts.has(`${from}>${to}`);
  }

  private runs(name: string): boolean {
    return !this.off.has(name) && !this.stalled.has(name);
  }
}

describe.each([3, 5])("among %i machines", (count) => {
  it("finds a machine dead after 3 s and not before, until it responds again", () => {
    for (const seed of SEEDS) {
      const network = new Network(seed, count);
      network.off.add("m0");
      expect(network.run(2800)).toBe(false);
      network.run(1200);
      for (let second = 0; second < 10; second++, network.run(1000))
        for (const name of network.machines.slice(1))
          expect(network.findings.get(name)).toEqual(new Map([["m0", { type: "dead" }]]));
      network.off.clear();
      network.run(1200);
      expect(network.run(5000)).toBe(false);
    }
  });

  it("reaches no verdict on a machine that is stalled, however many datagrams are lost", () => {
    for (const seed of SEEDS) {
      const network = new Network(seed, count);
      network.loss = seed / SEEDS.length;
      network.stalled.add("m1");
      expect(network.run(20_000)).toBe(false);
      network.stalled.clear();
      expect(network.run(5000)).toBe(false);
      expect([...network.findings.values()].flatMap((one) => [...one])).toEqual([]);
    }
  });

  it("chooses the same detour at both ends of a link that is cut in either direction", () => {
    for (const seed of SEEDS) {
      const network = new Network(seed, count);
      for (const cut of [["m0>m1"], ["m1>m0"], ["m0>m1", "m1>m0"]][seed % 3]!) network.cuts.add(cut);
      expect(network.run(4000)).toBe(false);
      const detour = { type: "linkBroken", via: "m2" };
      for (let second = 0; second < 10; second++, network.run(1000)) {
        expect(network.findings.get("m0")).toEqual(new Map([["m1", detour]]));
        expect(network.findings.get("m1")).toEqual(new Map([["m0", detour]]));
      }
      network.cuts.clear();
      network.run(1200);
      expect([...network.findings.values()].flatMap((one) => [...one])).toEqual([]);
    }
  });

  it("lets no minority declare the others dead", () => {
    const network = new Network(1, count);
    const minority = network.machines.slice(0, (count - 1) / 2);
    for (const one of minority)
      for (const other of network.machines.slice(minority.length)) network.cuts.add(`${one}>${other}`);
    network.run(20_000);
    for (const name of minority) expect(network.findings.get(name)).toEqual(new Map());
    expect([...network.findings.get(network.machines.at(-1)!)!.keys()]).toEqual(minority);
  });
});

it("lets one witness that reaches a machine prevent the verdict of a majority", () => {
  const network = new Network(1, 5);
  for (const name of ["m1", "m2", "m3"]) network.cuts.add(`m0>${name}`);
  expect(network.run(20_000)).toBe(false);
  expect(network.findings.get("m1")).toEqual(new Map([["m0", { type: "linkBroken", via: "m4" }]]));
});

it("drops a verdict once the witnesses no longer confirm it", () => {
  const network = new Network(1);
  network.off.add("m0");
  expect(network.run(5000)).toBe(true);
  network.off.add("m1");
  network.run(8000);
  expect(network.findings.get("m2")).toEqual(new Map());
});

it("bounds the machines that ping each other", () => {
  const machines = namesOf(100);
  const pingsOf = (self: string) => new FailureDetector(self, () => "id").startRound({ machines, witnesses: [] });
  expect(pingsOf("m0")).toHaveLength(MAX_WATCHED - 1);
  expect(pingsOf(`m${MAX_WATCHED}`)).toEqual([]);
});
