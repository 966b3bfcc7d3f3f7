import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ManualClock } from "@trireme/base";
import { INGRESS_CONTROLLER, NGINX_PREFIX, clusterSettings } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { IngressProxy } from "./ingress-proxy.ts";

it("frequent changes do not postpone an update", async () => {
  const dir = mkdtempSync(join(tmpdir(), "ingress-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const clock = new ManualClock();
  const listeners: ((change: object) => void)[] = [];
  const informer = { list: vi.fn<() => []>(() => []), onChange: (listener: () => void) => listeners.push(listener) };
  const informers = { ingresses: informer, ingressClasses: informer, services: informer, slices: informer };
  const proxy = new IngressProxy({ dir, clock, informers, settings: informer, log: silentLogger } as never);
  await proxy.start();
  for (let change = 0; change < 10; change++) {
    for (const listener of listeners) listener({ object: { metadata: {} } });
    clock.advance(100);
  }
  proxy.stop();
  expect(informer.list).toHaveBeenCalled();
});

it("reports no error if the last Ingress is deleted while endpoints are applied", async () => {
  const log = { ...silentLogger, info: vi.fn<() => void>() };
  const proxy = new IngressProxy({ dir: "/absent", clock: new ManualClock(), network: () => ({}), log } as never);
  const servers = async () => {
    Reflect.set(proxy, "plan", undefined);
    return new Map();
  };
  Object.assign(proxy, { plan: { targets: [] }, haproxy: { servers } });
  await proxy.applyEndpoints([]);
  expect(log.info).not.toHaveBeenCalled();
});

it("keeps a rejection until the files of its namespace pass a check, and loads the changes of others meanwhile", async () => {
  const dir = mkdtempSync(join(tmpdir(), "ingress-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const backend = { service: { name: "web", port: { number: 80 } } };
  const ingress = (namespace: string, name: string) => ({
    metadata: { namespace, name, uid: name, annotations: { [`${NGINX_PREFIX}auth-secret`]: "users" } },
    spec: {
      ingressClassName: "trireme",
      rules: [{ host: `${name}.test`, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
    },
  });
  const all = [ingress("bank", "bank"), ingress("shop", "shop")];
  const listed = (items: readonly object[]) => ({ list: () => items });
  const get = (namespace: string, name: string) => ({ metadata: { namespace, name }, spec: { ports: [{ port: 80 }] } });
  const informers = {
    ingresses: listed(all),
    ingressClasses: listed([{ metadata: { name: "trireme" }, spec: { controller: INGRESS_CONTROLLER } }]),
    services: { get, list: () => [] },
    slices: listed([]),
  };
  const secrets = new Map<string, Map<string, Buffer>>();
  const listeners = new Map<string, () => void>();
  const setUser = (namespace: string, user: string): void => {
    secrets.set(namespace, new Map([["auth", Buffer.from(`${user}:$2y$05$${"a".repeat(53)}\n`)]]));
    listeners.get(namespace)?.();
  };
  const watch = (_: object, namespace: string, onChange: () => void) => {
    listeners.set(namespace, onChange);
    return {
      hasSynced: true,
      get data() {
        return secrets.get(namespace);
      },
      stop: () => listeners.delete(namespace),
    };
  };
  let rejected: readonly string[] = [];
  const proxy = new IngressProxy({
    dir,
    onRejected: (uids: readonly string[]) => (rejected = uids),
    informers,
    watcher: { watch },
    network: () => ({ podCidrs: [], servers: [], nodes: [] }),
    settings: { current: clusterSettings({}) },
    tls: { ca: "" },
    events: { warning: () => undefined },
    clock: new ManualClock(),
    log: silentLogger,
  } as never);
  const usersIn = (path: string) => readFileSync(join(path, "haproxy.cfg"), "utf8").match(/(?:bank|shop)user\w+/g);
  let checks = 0;
  const check = async (path: string): Promise<void> => {
    checks += 1;
    if (String(usersIn(path)).includes("bad")) throw new Error("rejected");
  };
  const haproxy = { check, servers: async () => new Map(), availablePorts: async () => [], structure: () => "" };
  Object.assign(proxy, { haproxy, load: () => undefined, traffic: { follow: () => undefined } });
  /** Returns the users that one update loads. */
  const update = async (): Promise<unknown> => {
    checks = 0;
    await Reflect.get(proxy, "sync").call(proxy);
    return [...new Set(usersIn(join(dir, "current")))];
  };

  setUser("bank", "bankuser1");
  setUser("shop", "shopuser1");
  expect(await update()).toEqual(["bankuser1", "shopuser1"]);
  setUser("shop", "shopuserbad1");
  await update();
  setUser("shop", "shopuserbad2");
  setUser("bank", "bankuser2");
  expect([await update(), checks]).toEqual([["bankuser2"], 2]);
  expect([await update(), checks]).toEqual([["bankuser2"], 0]);
  all.push(ingress("shop", "further"));
  setUser("bank", "bankuser3");
  expect(await update()).toEqual(["bankuser3"]);
  expect(rejected).toEqual(["shop", "further"]);
  setUser("shop", "shopuser2");
  await update();
  expect(await update()).toEqual(["bankuser3", "shopuser2"]);
  expect(rejected).toEqual([]);
});
