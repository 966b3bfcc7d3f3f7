import {
  CONFIGMAPS,
  COPY_MARK,
  INGRESSCLASSES,
  INGRESSES,
  type KubeObject,
  NAMESPACES,
  type Resource,
  SECRETS,
} from "@trireme/api";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { createSigningKey } from "@trireme/pki";
import { afterEach, expect, it, vi } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { ACCOUNT } from "./account.ts";
import { AcmeClient } from "./client.ts";
import { AcmeController } from "./controller.ts";

interface Probes {
  isProbed(): boolean;
  respondsEverywhere: () => Promise<boolean>;
  firstObstacle(): Promise<string | undefined>;
}

afterEach(() => vi.restoreAllMocks());

/** Returns a controller for 150 certificates of the namespace `greedy`, and one of `other`. */
async function start(
  obstacle?: () => string | undefined,
): Promise<{ cluster: FakeCluster; controller: AcmeController }> {
  const cluster = new FakeCluster();
  const controller = new AcmeController(cluster.context);
  const put = (resource: object, object: object): unknown => cluster.put(resource as Resource, object as KubeObject);
  put(CONFIGMAPS, { metadata: SETTINGS_CONFIGMAP, data: { "ingress.acme-directory": "https://acme.example/dir" } });
  put(INGRESSCLASSES, { metadata: { name: "own" }, spec: { controller: "trireme.dev/ingress" } });
  put(SECRETS, { metadata: ACCOUNT, data: { key: btoa(await createSigningKey()) } });
  for (const [namespace, length] of Object.entries({ greedy: 150, other: 1 })) {
    const tls = Array.from({ length }, (_, i) => ({ hosts: [`h${i}.${namespace}.test`], secretName: `s${i}` }));
    put(INGRESSES, {
      metadata: { name: "web", namespace, annotations: { "trireme.dev/tls-acme": "true" } },
      spec: { ingressClassName: "own", tls },
    });
  }
  cluster.deliver();
  const probes = controller as unknown as Probes;
  vi.spyOn(probes, "respondsEverywhere").mockResolvedValue(true);
  if (obstacle === undefined) vi.spyOn(probes, "isProbed").mockReturnValue(true);
  else vi.spyOn(probes, "firstObstacle").mockImplementation(async () => obstacle());
  return { cluster, controller };
}

it("slow orders of one namespace leave workers for others", async () => {
  const { controller } = await start();
  const issue = vi.spyOn(AcmeClient.prototype, "issue").mockReturnValue(new Promise(() => {}));
  const queue = [...Array.from({ length: 20 }, (_, i) => `greedy/s${i}`), "other/s0"];
  const work = async (): Promise<void> => {
    while (queue.length > 0) await controller.reconcile(queue.shift()!);
  };
  for (let worker = 0; worker < controller.workers; worker++) void work();
  const ordered = (): string[] => issue.mock.calls.flatMap(([hosts]) => hosts).toSorted();
  await expect.poll(ordered, { timeout: 20_000 }).toEqual(["h0.greedy.test", "h0.other.test"]);
}, 60_000);

it("one namespace cannot use up the issuer's rate limit", async () => {
  const { cluster, controller } = await start();
  const issue = vi.spyOn(AcmeClient.prototype, "issue").mockRejectedValue(new Error("no such host"));
  for (let i = 0; i < 150; i++) await controller.reconcile(`greedy/s${i}`);
  expect(issue).toHaveBeenCalledTimes(100);
  await controller.reconcile("other/s0");
  cluster.clock.advance(3 * 3_600_000);
  await controller.reconcile("greedy/s149");
  expect(issue).toHaveBeenCalledTimes(102);
}, 60_000);

it("clones count for their project, and leave half of its orders to it", async () => {
  const { cluster, controller } = await start();
  const annotations = { [COPY_MARK]: JSON.stringify({ source: "other" }) };
  cluster.put(NAMESPACES, { metadata: { name: "greedy", annotations } });
  cluster.deliver();
  const issue = vi.spyOn(AcmeClient.prototype, "issue").mockRejectedValue(new Error("no such host"));
  for (let i = 0; i < 150; i++) await controller.reconcile(`greedy/s${i}`);
  expect(issue).toHaveBeenCalledTimes(50);
  await controller.reconcile("other/s0");
  expect(issue).toHaveBeenCalledTimes(51);
}, 60_000);

it("a node that never responds to challenges delays an order by a minute", async () => {
  const { cluster, controller } = await start();
  vi.mocked((controller as unknown as Probes).respondsEverywhere).mockResolvedValue(false);
  const issue = vi.spyOn(AcmeClient.prototype, "issue").mockRejectedValue(new Error("no such host"));
  await controller.reconcile("other/s0");
  expect(issue).not.toHaveBeenCalled();
  cluster.clock.advance(60_000);
  await controller.reconcile("other/s0");
  expect(issue).toHaveBeenCalledOnce();
});

it("a certificate stays overdue while its Secret is read", async () => {
  const { controller } = await start();
  vi.spyOn(AcmeClient.prototype, "issue").mockRejectedValue(new Error("no such host"));
  await controller.reconcile("other/s0");
  const again = controller.reconcile("other/s0");
  expect(controller.overdue("other")).toMatchObject([{ secret: "s0", error: "no such host" }]);
  await again;
});

it("orders within a minute of a DNS change that comes nine hours late, and rarely before", async () => {
  let obstacle: string | undefined = "it points elsewhere";
  const { cluster, controller } = await start(() => obstacle);
  const { clock } = cluster;
  const begin = clock.now();
  const minute = (): number => Math.floor((clock.now() - begin) / 60_000);
  const orders: number[] = [];
  vi.spyOn(AcmeClient.prototype, "issue").mockImplementation(() => {
    orders.push(minute());
    return Promise.reject(new Error("wrong response"));
  });
  const runUntil = async (end: number): Promise<void> => {
    while (minute() < end) clock.advance((await controller.reconcile("other/s0"))!.requeueAfterMs!);
  };
  await runUntil(540);
  expect(orders.splice(0)).toEqual([0, 30, 90, 210, 450]);
  obstacle = undefined;
  await runUntil(550);
  expect(orders).toEqual([540, 541, 543, 547]);
});

it("dead names leave orders for a name of their namespace that works", async () => {
  let obstacle: string | undefined = "it points elsewhere";
  const { controller } = await start(() => obstacle);
  const issue = vi.spyOn(AcmeClient.prototype, "issue").mockRejectedValue(new Error("no such host"));
  for (let i = 0; i < 150; i++) {
    if (i === 149) obstacle = undefined;
    await controller.reconcile(`greedy/s${i}`);
    await controller.reconcile(`greedy/s${i}`);
  }
  expect(issue).toHaveBeenCalledTimes(51);
  expect(issue.mock.lastCall?.[0]).toEqual(["h149.greedy.test"]);
});

it("plans the Ingresses once for each change, however many certificates wait", async () => {
  const { cluster, controller } = await start(() => "it points elsewhere");
  const stop = controller.watch(() => {});
  const plans = vi.spyOn(cluster.context.caches.ingressClasses, "list");
  for (let i = 0; i < 150; i++) await controller.reconcile(`greedy/s${i}`);
  expect(plans.mock.calls.length).toBeLessThanOrEqual(1);
  await cluster.context.client.resource(INGRESSES, "greedy").delete("web");
  cluster.deliver();
  expect(await controller.reconcile("greedy/s0")).toBeUndefined();
  stop();
});
