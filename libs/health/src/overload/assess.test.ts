/** Goal: an overload is named with its limit, and is never confused with a bad release or a hanging database. */
import type { HorizontalPodAutoscaler, KubeObject, PersistentVolumeClaim, Pod } from "@trireme/api";
import { WARM_UP_SECONDS, WRITERS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { BACKING_OFF, CREATING, World, at, deployment, pod, project, route } from "../../testing/world.ts";
import type { HealthFacts, Load } from "../facts.ts";
import { verdictOf } from "../verdict.ts";

type Facts = Partial<HealthFacts>;

function load(app: string, arrivals: number, answers = arrivals, open = 10 * (arrivals - answers)): Load {
  const served = { recent: answers, long: answers };
  return { selector: { app }, arrivals: { recent: arrivals }, answers: served, open: { recent: open } };
}

/** The visitors of web. The controller's own request gets no response if none of them does. */
function visitors(arrivals: number, answers = arrivals, open?: number): Facts {
  const counts = (seconds: number) => ({ requests: seconds * arrivals, errors: seconds * (arrivals - answers) });
  const site = route([answers === 0 ? 0 : 200], { ...counts(30), latencyMs: 100 });
  const recent = { ...counts(6), failingPaths: [] };
  return { loads: [load("web", arrivals, answers, open)], routes: [{ ...site, recent }] };
}

function composed(name: string, replicas: number, dependsOn = "", spec: object = {}): KubeObject {
  const workload = deployment(name, replicas, dependsOn) as KubeObject & { spec: { template: Pod } };
  const { template } = workload.spec;
  template.metadata.annotations![WARM_UP_SECONDS] = "6";
  Object.assign(template.spec, spec);
  return workload;
}

/** A service web with two pods that serve, and further ones. */
const web = (...more: Pod[]): Facts => ({
  workloads: [composed("web", 2 + more.length, "db"), deployment("db")],
  pods: [pod("web", "node1"), pod("web", "node2"), pod("db", "node1"), ...more],
});

function autoscaled(maxReplicas: number, status: object = {}, name = "requests-per-second", target = "7"): Facts {
  const object = { metric: { name }, target: { averageValue: target } };
  const spec = { scaleTargetRef: { kind: "Deployment", name: "web" }, maxReplicas, metrics: [{ object }] };
  return { autoscalers: [{ metadata: { name: "web" }, spec, status } as unknown as HorizontalPodAutoscaler] };
}

function unscheduled(): Pod {
  const message = "0/3 nodes are available: 1 Insufficient cpu. preemption: 0/3 nodes are available";
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message }];
  return { ...pod("web", undefined, {}, 60), status: { phase: "Pending", conditions } };
}

const entry = (revision: number, seconds: number) => {
  return { revision, generation: revision, digest: `${revision}`, time: at(seconds), outcome: "good" };
};

/** Returns a site that has served `rate` requests per second for a minute, and has just had a release. */
function released(facts: Facts = {}, rate = 7): World {
  const first = project("Succeeded", { revisions: [entry(1, -9000)] });
  const world = new World().run(50, { ...web(), ...visitors(rate), project: first, ...facts });
  return world.run(10, { project: project("Succeeded", { revisions: [entry(1, -9000), entry(2, 50)] }) });
}

/** Decides every 5 s, as the controller does. Returns each distinct text of `tri status`. */
function watch(world: World, seconds: number, facts: Facts = {}): string[] {
  const texts = new Set<string>();
  for (let elapsed = 0; elapsed < seconds; elapsed += 5) {
    const { problems, state } = verdictOf([world.run(5, facts).report]);
    texts.add(problems.map((one) => `${one.summary}: ${one.reason} | ${one.fix ?? ""}`).join("\n") || state);
  }
  return [...texts];
}

const OVERLOADED = "blog is degraded: web is overloaded: 70 requests arrive each second, 20 are served";

describe("the limit of an overload", () => {
  it("is the maximum of the autoscaler", () => {
    const world = released(autoscaled(2));
    expect(watch(world, 300, visitors(70, 20))).toEqual([
      `${OVERLOADED}; it is at its maximum of 2 replicas | ` +
        "run `tri scale web=9 -p blog`, and raise x-trireme.autoscale.max in the compose file",
    ]);
    expect(world.begun).toEqual(["overload/web"]);
    expect(world.report.alerts).toMatchObject([{ type: "Overloaded", severity: "Warning", since: at(60) }]);
  });

  it("is the fixed number of replicas, also if the program rejects the excess at once", () => {
    expect(watch(released(), 300, visitors(70, 20, 2))).toEqual([
      `${OVERLOADED}; it has a fixed number of 2 replicas | ` +
        "run `tri scale web=9 -p blog`, and add x-trireme.autoscale in the compose file",
    ]);
  });

  it("is the room of the machines", () => {
    expect(watch(released(autoscaled(12)), 300, { ...visitors(70, 20), ...web(unscheduled()) })).toEqual([
      `${OVERLOADED}; the machines have no room for more replicas | ` +
        "add a machine; `tri cluster token create` creates its join token",
    ]);
  });

  const volumes = [{ name: "uploads", persistentVolumeClaim: { claimName: "uploads" } }];

  it("is the node of a volume", () => {
    const pods = web(unscheduled()).pods!.map((one) => ({ ...one, spec: { ...one.spec, volumes } }));
    const claims = [
      {
        metadata: { name: "uploads" },
        spec: { accessModes: ["ReadWriteOnce"] },
        status: { phase: "Bound" },
      } as PersistentVolumeClaim,
    ];
    const world = released(autoscaled(12));
    const tied = "the volume uploads ties all replicas to node1, which has no room for more";
    expect(watch(world, 60, { ...visitors(70, 20), ...web(unscheduled()), pods, claims })).toEqual([
      `${OVERLOADED}; ${tied} | ` +
        "move the uploads to a bucket, so that replicas can run on every machine (docs/guides/uploads.md)",
    ]);
    expect(watch(world, 60, visitors(7)).at(-1)).toBe(
      `blog is degraded: web has no node: ${tied} | tri why web -p blog`,
    );
  });

  it("is a volume with one writer", () => {
    const containers = [{ name: "web", volumeMounts: [{ name: "uploads" }] }];
    const single = composed("web", 1, "", { volumes, containers });
    single.metadata.annotations = { [WRITERS]: "one" };
    const world = released({ workloads: [single], pods: [pod("web", "node1")] });
    expect(watch(world, 60, visitors(70, 20))).toEqual([
      expect.stringMatching(/only one replica may write the volume uploads \| move the uploads to a bucket/),
    ]);
  });

  it("is the target of an autoscaler that has had time to react", () => {
    expect(watch(released(autoscaled(12)), 60, visitors(70, 20))).toEqual([
      `${OVERLOADED}; it is growing | `,
      expect.stringMatching(/requires no more replicas \| .* and lower x-trireme.autoscale.requests_per_second/),
    ]);
  });

  it("is an added replica that crashes", () => {
    const facts = { ...visitors(70, 20), ...web(pod("web", "node1", BACKING_OFF)) };
    expect(watch(released(autoscaled(12)), 60, facts)).toEqual([
      `${OVERLOADED}; some of its replicas do not run | tri why web -p blog`,
    ]);
  });

  it("is absent while it grows, and that raises no alert", () => {
    const world = released(autoscaled(12));
    const starting = web(pod("web", "node1", CREATING, 60));
    expect(watch(world, 40, { ...visitors(70, 20), ...starting })).toEqual([
      `${OVERLOADED}; more replicas are starting | `,
    ]);
    // The figures of the proxies keep the errors for 30 s.
    expect(watch(world, 30, { loads: [load("web", 70)] })).toEqual(["Healthy"]);
    expect(watch(world, 60, visitors(70))).toEqual(["Healthy"]);
    expect(world.begun).toEqual([]);
  });
});

describe("a program that serves two requests at once, each for a second", () => {
  const slow = { ...autoscaled(2, {}, "concurrent-requests", "2"), ...visitors(3, 3, 3) };

  it("is overloaded at a few requests per second, and the fix proposes enough replicas", () => {
    expect(watch(released(slow), 120, visitors(10, 4))).toEqual([
      expect.stringMatching(/10 requests arrive each second, 4 are served; .* `tri scale web=6 -p blog`/),
    ]);
  });

  it("has a fault if it hangs under its usual load", () => {
    expect(watch(released(slow), 120, visitors(4, 0)).at(-1)).toContain("tri rollback blog --to-revision 1");
  });
});

/** The visitors of web, whose responses each begin after `seconds`. */
function waiting(seconds: number, arrivals: number, answers = arrivals, open = seconds * arrivals): Facts {
  const { loads, routes } = visitors(arrivals, answers, open);
  return {
    loads: loads!,
    routes: [{ ...routes![0]!, traffic: { ...routes![0]!.traffic!, latencyMs: 1000 * seconds } }],
  };
}

describe("a program without targets whose responses take a second", () => {
  it("is overloaded at a few requests per second", () => {
    expect(watch(released(waiting(1, 1)), 120, waiting(10, 6, 2))).toEqual([
      expect.stringContaining("web is overloaded: 6 requests arrive each second, 2 are served"),
    ]);
  });

  it("has a fault if it hangs under its usual load", () => {
    expect(watch(released(waiting(1, 1)), 120, waiting(10, 2, 0)).at(-1)).toContain("tri rollback");
  });

  it("is not mistaken for a fast one with many WebSockets", () => {
    expect(watch(released(waiting(0.1, 1, 1, 500)), 120, waiting(10, 6, 0)).join()).not.toContain("overloaded");
  });
});

it.each([
  [
    "lasts while they wait in a queue",
    waiting(10, 70),
    "70 requests arrive each second, 70 are served after a long wait",
  ],
  ["ends once the queue is empty", waiting(10, 70, 70, 7), "Healthy"],
  ["ends although WebSockets stay open", waiting(0.1, 70, 70, 700), "Healthy"],
])("an overload whose requests are all served %s", (_, facts, text) => {
  const world = released(autoscaled(2));
  watch(world, 30, visitors(70, 20));
  expect(watch(world, 20, facts).at(-1)).toContain(text);
});

it("proposes replicas by the rate that is served, not by a target that is too high", () => {
  expect(watch(released(autoscaled(2), 3), 60, visitors(30, 4))).toEqual([expect.stringContaining("web=18 ")]);
});

describe("a release", () => {
  it("is not blamed for a rush that takes the site down, nor for the queue that is left", () => {
    const world = released(autoscaled(2));
    const texts = [...watch(world, 90, visitors(70, 0)), ...watch(world, 120, visitors(7, 0))];
    expect(world.report.alerts).toMatchObject([{ id: "overload/web", severity: "Critical" }]);
    expect(texts.at(-1)).toBe(
      "blog is down: web is overloaded: 7 requests arrive each second, 0 are served; " +
        "the rush has ended, and its requests are still queued | ",
    );
    expect(texts.join()).not.toMatch(/rollback|restart|revision/);
    expect(watch(world, 120, visitors(7))).toEqual([expect.stringContaining("overloaded"), "Healthy"]);
    expect(world.begun).toEqual(["overload/web"]);
  });

  it("is not blamed for a rush that stays slightly above what the service serves", () => {
    const world = released(autoscaled(2));
    for (const arrivals of [24, 22, 23, 22]) watch(world, 30, visitors(arrivals, 20));
    expect(world.begun).toEqual(["overload/web"]);
  });

  it("is not blamed if the full pods fail their healthchecks", () => {
    const unhealthy = pod("web", "node1", { ready: false, state: { running: { startedAt: at(51) } } }, 65);
    const world = released(autoscaled(2));
    watch(world, 10, visitors(70, 0));
    expect(watch(world, 90, { ...visitors(70, 0, 0), pods: [unhealthy, unhealthy, pod("db", "node1")] })).toEqual([
      expect.stringMatching(/^blog is down: web is overloaded: .* maximum of 2 replicas/),
    ]);
  });

  it.each([
    ["hangs under the usual load", 7, visitors(7, 0)],
    ["hangs under a high load that was served before", 200, visitors(220, 0)],
    ["hangs, on a site that had few visitors", 0.1, visitors(10, 0)],
    ["fails half of the usual requests at once", 200, visitors(200, 100, 1)],
    ["fails all requests of a rush at once", 7, visitors(70, 0, 1)],
  ])("is blamed if it %s", (_, usual, facts) => {
    const world = released(autoscaled(2), usual);
    const texts = watch(world, 120, facts);
    expect(texts.join()).not.toContain("overloaded");
    expect(texts.at(-1)).toContain("tri rollback blog --to-revision 1");
  });

  it("fails its probation if it still fails requests long after a short flood", () => {
    const world = released();
    watch(world, 15, visitors(70, 3));
    expect(world.report.probation?.alert).toBeUndefined();
    expect(watch(world, 120, visitors(7, 3)).at(-1)).toContain("began to fail requests");
  });
});

it("blames a database that is down, whatever arrives", () => {
  const pods = [pod("web", "node1"), pod("web", "node2"), pod("db", "node1", BACKING_OFF)];
  const world = released();
  expect(watch(world, 90, { ...visitors(70, 0), pods })).toEqual([
    expect.stringMatching(/^blog is down: its database/),
  ]);
  expect(world.begun).toEqual(["application/blog"]);
});

describe("behind the project's own nginx", () => {
  const nginx = composed("web", 1, "api", { containers: [{ name: "web", image: "nginx:1" }] });
  const facts = { workloads: [nginx, composed("api", 1)], pods: [pod("web", "node1"), pod("api", "node1")] };

  it("blames the backend", () => {
    const world = released({ ...facts, loads: [load("web", 7), load("api", 7)] });
    const rush = { ...visitors(70, 10), loads: [load("web", 70, 10), load("api", 70, 10)] };
    expect(watch(world, 90, rush)).toEqual([expect.stringMatching(/^blog is degraded: api is overloaded[^\n]*$/)]);
    expect(world.begun).toEqual(["overload/api"]);
  });

  it("does not propose more proxies if the backend is not counted", () => {
    expect(watch(released(facts), 90, visitors(70, 10))).toEqual([
      expect.stringContaining("it may be waiting for api | give api more replicas"),
    ]);
  });
});

it("is not down while visitors are served, although the check of the site is rejected", () => {
  const shedding = { ...visitors(70, 20, 2), routes: [route([503, 503])] };
  expect(watch(released(), 60, shedding)).toEqual([expect.stringContaining(OVERLOADED)]);
});

it("holds the figures while they vary a little, and follows a large change", () => {
  const world = released(autoscaled(2));
  const texts = [70, 75, 64, 78].flatMap((arrivals) => watch(world, 15, visitors(arrivals, 20)));
  expect(new Set(texts).size).toBe(1);
  expect(watch(world, 15, visitors(140, 20)).at(-1)).toContain("140 requests arrive");
});

it("detects a second rush after the service has shrunk again", () => {
  const added = Array.from({ length: 8 }, () => pod("web", "node1"));
  const world = released({ ...autoscaled(12), ...web(...added) }, 70);
  watch(world, 10, { ...visitors(7), ...web() });
  expect(watch(world, 10, visitors(70, 20))).toEqual([expect.stringContaining(OVERLOADED)]);
});

it("lets a new leader continue an overload, but not assume one", () => {
  const world = released(autoscaled(2));
  const before = watch(world, 60, visitors(70, 20));
  expect(watch(world.changeLeader(), 60)).toEqual(before);
  expect(world.begun).toEqual(["overload/web"]);
  expect(watch(released({}, 70).changeLeader(), 60, visitors(70, 0)).join()).not.toContain("overloaded");
});

it("reports an autoscaler that cannot read its metric for a minute", () => {
  const inactive = (reason: string) =>
    autoscaled(12, { conditions: [{ type: "ScalingActive", status: "False", reason }] });
  expect(watch(released(), 90, inactive("ScalingDisabled"))).toEqual(["Healthy"]);
  const world = released();
  expect(watch(world, 55, inactive("FailedGetObjectMetric"))).toEqual(["Healthy"]);
  expect(watch(world, 10)).toEqual(["web does not scale: its autoscaler cannot read its metric | tri why web -p blog"]);
});

it.each([
  [{ type: "Object" }, "its backlog command fails"],
  [{ type: "Object", object: {} }, "its autoscaler cannot read its metric"],
])("names the backlog command only if it has no result: %j", (metric, reason) => {
  const status = { conditions: [{ type: "ScalingActive", status: "False" }], currentMetrics: [metric] };
  expect(watch(released(), 70, autoscaled(12, status, "backlog")).at(-1)).toContain(reason);
});
