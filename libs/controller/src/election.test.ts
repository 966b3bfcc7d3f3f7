import { ManualClock, TriremeError, sleepOn } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { ElectionObserver } from "./election-core.ts";
import type { LeaseObject, LeasePort } from "./election-lease.ts";
import { createElection } from "./election.ts";
import { Leadership } from "./leadership.ts";

/** Fake Lease storage. Like the apiserver, it issues a new fencing token whenever the holder changes. */
class Leases {
  lease: LeaseObject | undefined;
  revision = 100;
  fence = 0;
  writes = 0;
  reads = 0;
  readonly watchers = new Set<(lease: LeaseObject) => void>();

  private store(lease: LeaseObject): LeaseObject {
    this.revision += 1;
    this.writes += 1;
    if (lease.spec.holderIdentity !== this.lease?.spec.holderIdentity) this.fence = this.revision;
    this.lease = { ...lease, metadata: { ...lease.metadata, resourceVersion: String(this.revision) } };
    for (const watcher of this.watchers) watcher(this.lease);
    return this.lease;
  }

  /** Returns a Lease client for one server. `broken` makes its calls fail or hang. */
  port(): LeasePort & { broken: "no" | "fails" | "hangs" | "response lost" } {
    const port = {
      broken: "no" as "no" | "fails" | "hangs" | "response lost",
      get: () => {
        this.reads += 1;
        return guard(() => this.lease, true);
      },
      watch: (_: LeaseObject, signal: AbortSignal, onChange: (lease: LeaseObject) => void) => {
        this.watchers.add(onChange);
        return new Promise<void>((resolve) => {
          signal.addEventListener("abort", () => {
            this.watchers.delete(onChange);
            resolve();
          });
        });
      },
      create: (lease: LeaseObject) =>
        guard(() => {
          if (this.lease !== undefined) throw new TriremeError("AlreadyExists", "leases already exists");
          return this.store(lease);
        }),
      update: (lease: LeaseObject) =>
        guard(() => {
          const fits = lease.metadata.resourceVersion === this.lease?.metadata.resourceVersion;
          if (!fits) throw new TriremeError("Conflict", "changed");
          return this.store(lease);
        }),
    };
    const guard = <R>(run: () => R, isRead = false): Promise<R> => {
      if (port.broken === "fails") return Promise.reject(new TriremeError("ServiceUnavailable", "down"));
      if (port.broken === "hangs") return new Promise(() => {});
      try {
        const result = run();
        if (port.broken === "response lost" && !isRead)
          return Promise.reject(new TriremeError("Unknown", "no response"));
        return Promise.resolve(result);
      } catch (error) {
        return Promise.reject(error as Error);
      }
    };
    return port;
  }
}

function setup() {
  const clock = new ManualClock();
  const leases = new Leases();
  const candidate = (identity: string) => {
    const port = Object.assign(leases.port(), { latencyMs: 0, isAlone: false });
    const update = async (lease: LeaseObject): Promise<LeaseObject> => {
      if (port.latencyMs > 0) await sleepOn(clock, port.latencyMs);
      return port.update(lease);
    };
    const events: string[] = [];
    const signals: AbortSignal[] = [];
    const election = createElection({
      name: "scheduler",
      identity,
      leases: { ...port, update, hasOneServer: () => port.isAlone },
      clock,
      onAcquired: (fence, signal) => {
        events.push(`won ${fence}`);
        signals.push(signal);
      },
      onLost: () => events.push("lost"),
    });
    return { port, events, signals, election };
  };
  const advance = async (ms: number): Promise<void> => {
    for (let i = 0; i < ms; i += 10) {
      clock.advance(10);
      for (let j = 0; j < 12; j++) await Promise.resolve();
    }
  };
  return { clock, leases, candidate, advance };
}

describe("ElectionObserver", () => {
  const held = (holder: string, renewal: string) => ({ holder, renewal, leaseDurationMs: 4000 });

  it("considers a Lease held until it has been seen unchanged for its duration", () => {
    const observer = new ElectionObserver("me");
    expect(observer.observe(held("you", "1"), 0)).toBe("wait");
    expect(observer.observe(held("you", "1"), 3999)).toBe("wait");
    expect(observer.observe(held("you", "2"), 4000)).toBe("wait");
    expect(observer.observe(held("you", "2"), 7999)).toBe("wait");
    expect(observer.expiresInMs(7999)).toBe(1);
    expect(observer.observe(held("you", "2"), 8000)).toBe("acquire");
    expect(observer.observe(held("they", "2"), 8001)).toBe("wait");
  });

  it("acquires a free Lease immediately", () => {
    const observer = new ElectionObserver("me");
    expect([
      observer.observe(undefined, 0),
      observer.observe(held("", "1"), 0),
      observer.observe(held("me", "1"), 0),
    ]).toEqual(["acquire", "acquire", "acquire"]);
  });
});

describe("election", () => {
  it("elects one leader, with the revision of its write as fencing token, and renews the Lease", async () => {
    const { leases, candidate, advance } = setup();
    const a = candidate("a");
    const b = candidate("b");
    a.election.start();
    b.election.start();
    await advance(10_000);
    expect([a.election.isLeader, b.election.isLeader, b.election.holder]).toEqual([true, false, "a"]);
    expect(a.election.fence()).toBe(`scheduler=${leases.fence}`);
    expect(a.events).toEqual([`won scheduler=${leases.fence}`]);
    expect(leases.writes).toBeGreaterThanOrEqual(5);
    expect(leases.writes).toBeLessThanOrEqual(7);
    // The candidate follows the renewals by a watch.
    expect(leases.reads).toBeLessThanOrEqual(3);
    expect(leases.lease?.spec.renewTime).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/);
  });

  it("hands over immediately when the leader stops", async () => {
    const { leases, candidate, advance } = setup();
    const a = candidate("a");
    const b = candidate("b");
    a.election.start();
    await advance(100);
    b.election.start();
    await advance(1000);
    const stopping = a.election.stop();
    await advance(20);
    await stopping;
    expect([a.events[1], a.signals[0]?.aborted, b.election.fence()]).toEqual([
      "lost",
      true,
      `scheduler=${leases.fence}`,
    ]);
  });

  it.each(["fails", "hangs"] as const)(
    "a leader whose API %s stops leading 6 s after its last renewal, another starts after 7 s",
    async (how) => {
      const { leases, candidate, advance } = setup();
      const a = candidate("a");
      const b = candidate("b");
      a.election.start();
      await advance(50);
      b.election.start();
      await advance(2050);
      a.port.broken = how;
      await advance(5800);
      expect([a.election.isLeader, b.election.isLeader]).toEqual([true, false]);
      await advance(200);
      expect([a.election.isLeader, a.signals[0]?.aborted, b.election.isLeader]).toEqual([false, true, false]);
      await advance(1000);
      expect(b.election.fence()).toBe(`scheduler=${leases.fence}`);
    },
  );

  it("neither deposes a live leader nor misses its failure if the candidate's watch stalls", async () => {
    const { leases, candidate, advance } = setup();
    const a = candidate("a");
    const b = candidate("b");
    a.election.start();
    await advance(50);
    b.election.start();
    await advance(50);
    leases.watchers.clear();
    await advance(20_000);
    expect([a.events.length, b.events, leases.watchers.size]).toEqual([1, [], 1]);
    a.port.broken = "hangs";
    await advance(7100);
    expect([b.election.isLeader, leases.watchers.size]).toEqual([true, 0]);
  });

  it("extends the Lease while renewals are slow, and only then", async () => {
    const { leases, candidate, advance } = setup();
    const a = candidate("a");
    const b = candidate("b");
    a.election.start();
    await advance(50);
    b.election.start();
    for (const latencyMs of [3000, 9000, 15_000]) {
      a.port.latencyMs = latencyMs;
      await advance(40_000);
    }
    expect([a.events.length, b.events, leases.lease?.spec.leaseDurationSeconds]).toEqual([1, [], 30]);
    a.port.latencyMs = 0;
    await advance(30_000);
    a.port.broken = "hangs";
    await advance(7100);
    expect([a.election.isLeader, b.election.isLeader]).toEqual([false, true]);
  });

  it("keeps leading when the response to a renewal is lost", async () => {
    const { candidate, advance } = setup();
    const a = candidate("a");
    a.election.start();
    await advance(1500);
    a.port.broken = "response lost";
    await advance(1000);
    a.port.broken = "no";
    await advance(5000);
    expect([a.election.isLeader, a.events.length]).toEqual([true, 1]);
  });

  it("keeps leading while responses arrive after the call has timed out", async () => {
    const { candidate, advance } = setup();
    const a = candidate("a");
    a.election.start();
    await advance(1500);
    // Every second response is lost. The next renewal then conflicts with the write whose response was lost.
    for (let i = 0; i < 20; i++) {
      a.port.broken = i % 2 === 0 ? "response lost" : "no";
      await advance(500);
    }
    expect([a.election.isLeader, a.events.length]).toEqual([true, 1]);
    a.port.broken = "response lost";
    await advance(20_000);
    // Reads still succeed: each renewal is recognized although its response was lost.
    expect([a.election.isLeader, a.events.length]).toEqual([true, 1]);
  });

  it("acquires its own Lease again, with a new token, after a restart or a lost response", async () => {
    const { leases, candidate, advance } = setup();
    const first = candidate("a");
    first.port.broken = "response lost";
    first.election.start();
    await advance(20);
    expect([leases.lease?.spec.holderIdentity, first.election.isLeader]).toEqual(["a", false]);
    const before = leases.fence;
    first.port.broken = "no";
    await advance(1500);
    expect(first.election.fence()).toBe(`scheduler=${leases.fence}`);
    expect(leases.fence).toBeGreaterThan(before);
  });

  it("stops leading when another candidate holds the Lease", async () => {
    const { leases, candidate, advance } = setup();
    const a = candidate("a");
    a.election.start();
    await advance(100);
    await leases.port().update({ ...leases.lease!, spec: { ...leases.lease!.spec, holderIdentity: "z" } });
    await advance(2500);
    expect([a.election.isLeader, a.events[1], a.election.holder]).toEqual([false, "lost", "z"]);
  });
});

it("a Leadership stands by a minute after it has lost the Lease", async () => {
  const { clock, leases, candidate, advance } = setup();
  const events: string[] = [];
  const port = leases.port();
  new Leadership({
    name: "scheduler",
    identity: "a",
    leases: port,
    clock,
    catchUp: async () => void events.push("catch up"),
    onStartedLeading: () => events.push("started"),
    onStoppedLeading: () => events.push("stopped"),
    onStandby: () => events.push("standby"),
  }).start();
  await advance(100);
  candidate("b").election.start();
  port.broken = "fails";
  await advance(50_000);
  expect(events).toEqual(["catch up", "started", "stopped"]);
  await advance(20_000);
  expect(events.slice(3)).toEqual(["standby"]);
});

describe("the leader of a cluster with one server", () => {
  async function alone(ms: number) {
    const world = setup();
    const a = world.candidate("a");
    a.port.isAlone = true;
    a.election.start();
    await world.advance(ms);
    return { ...world, a };
  }

  it("renews three times a minute, and keeps the Lease from a candidate that it has not observed", async () => {
    const { a, advance, candidate, leases } = await alone(5000);
    candidate("b").election.start();
    leases.writes = 0;
    await advance(60_000);
    expect([leases.writes, leases.lease?.spec.holderIdentity, a.events.length]).toEqual([3, "a", 1]);
  });

  it("does not wait for its own long Lease after a restart", async () => {
    const { a, advance, candidate } = await alone(5000);
    a.port.broken = "hangs";
    const { election } = candidate("a");
    election.start();
    await advance(100);
    expect(election.isLeader).toBe(true);
  });

  it.each([20_100, 29_000, 39_900])("is replaced in the usual time if a server has joined at %i ms", async (ms) => {
    const { a, advance, candidate } = await alone(ms);
    const b = candidate("b");
    a.port.isAlone = false;
    b.election.start();
    await advance(2000);
    expect(a.election.isLeader).toBe(true);
    a.port.broken = "hangs";
    await advance(7100);
    expect([a.election.isLeader, b.election.isLeader]).toEqual([false, true]);
  });
});
