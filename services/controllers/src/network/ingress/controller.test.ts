import { CONFIGMAPS, INGRESSCLASSES, INGRESSES, type KubeObject, type Resource, SECRETS } from "@trireme/api";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import { expect, it, vi } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { IngressController } from "./controller.ts";

it("checks the Secret of an Ingress again after each change, and ignores other Secrets", async () => {
  const cluster = new FakeCluster();
  const controller = new IngressController(cluster.context);
  const enqueue = vi.fn();
  controller.watch(enqueue);
  const enqueuesAfter = (resource: object, object: object): boolean => {
    cluster.deliver();
    enqueue.mockClear();
    cluster.put(resource as Resource, object as KubeObject);
    cluster.deliver();
    return enqueue.mock.calls.length > 0;
  };
  const named = (name: string) => ({ metadata: { namespace: "shop", name } });
  enqueuesAfter(INGRESSCLASSES, { metadata: { name: "own" }, spec: { controller: "trireme.dev/ingress" } });
  const tls = [{ hosts: ["shop.test"], secretName: "tls" }];
  enqueuesAfter(INGRESSES, { ...named("web"), spec: { ingressClassName: "own", tls } });
  await controller.reconcile();
  expect(enqueuesAfter(SECRETS, named("other"))).toBe(false);
  expect(enqueuesAfter(SECRETS, { ...named("tls"), data: {} })).toBe(true);
  await controller.reconcile();
  expect(cluster.events).toEqual([
    expect.stringContaining("Secret tls: not found"),
    expect.stringContaining("Secret tls: not a valid"),
  ]);
  const { cert, key } = await createCa("shop.test");
  enqueuesAfter(SECRETS, { ...named("tls"), data: { "tls.crt": btoa(cert), "tls.key": btoa(key) } });
  await controller.reconcile();
  expect(controller.faultsOf("shop")).toEqual([]);
  cluster.clock.advance(200 * 365 * 86_400_000);
  cluster.deliver();
  await controller.reconcile();
  expect(controller.faultsOf("shop")).toMatchObject([{ message: "Secret tls: its certificate has expired" }]);
});

it("the Service has node ports only while another controller provides the load balancer", async () => {
  const cluster = new FakeCluster();
  const controller = new IngressController(cluster.context);
  const enqueue = vi.fn();
  controller.watch(enqueue);
  cluster.put(INGRESSCLASSES, { metadata: { name: "own" }, spec: { controller: "trireme.dev/ingress" } } as KubeObject);
  cluster.put(INGRESSES, {
    metadata: { namespace: "shop", name: "web" },
    spec: { ingressClassName: "own" },
  } as KubeObject);
  for (const setting of ["none", "nodes", "none", "192.0.2.0/28"]) {
    cluster.deliver();
    enqueue.mockClear();
    cluster.put(CONFIGMAPS, {
      metadata: SETTINGS_CONFIGMAP,
      data: { "services.load-balancer": setting },
    } as KubeObject);
    cluster.deliver();
    await controller.reconcile();
    expect(cluster.list("services")).toMatchObject([{ spec: { allocateLoadBalancerNodePorts: setting === "none" } }]);
    expect(enqueue).toHaveBeenCalled();
  }
});
