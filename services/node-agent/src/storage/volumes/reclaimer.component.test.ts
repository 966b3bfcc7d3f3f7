import { EventEmitter } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { LOCAL_PATH_FINALIZER, LOCAL_PATH_PROVISIONER, VOLUME_RELEASED_AT } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { Reclaimer, type ReclaimerOptions, reclaimStep } from "./reclaimer.ts";

/** A revision after a restore of the cluster's state. */
const RESTORED = "1000000010";

it("discards the largest kept volumes first, and none that a claim or a pod has", async () => {
  const root = mkdtempSync(join(tmpdir(), "reclaimer-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const sizes = { small: 1, large: 20, used: 30, rebound: 40, restored: 50, bound: 60 };
  const volumes = Object.entries(sizes).map(([name, blocks]): PersistentVolume => {
    const path = join(root, name);
    mkdirSync(path);
    writeFileSync(join(path, "file"), "x".repeat(blocks * 4096));
    const released = name === "bound" ? {} : { [VOLUME_RELEASED_AT]: "2026-01-01T00:00:00Z" };
    const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...released };
    const resourceVersion = name === "restored" ? "5" : RESTORED;
    return {
      metadata: { name, resourceVersion, labels: { [HOSTNAME_LABEL]: "n1" }, annotations },
      spec: { local: { path }, persistentVolumeReclaimPolicy: "Delete" },
      status: { phase: "Released" },
    };
  });
  const patch = async (name: string): Promise<void> => {
    if (name === "rebound") throw new TriremeError("Conflict", "the object has been modified");
  };
  const discarded: string[] = [];
  const reclaimer = new Reclaimer({
    onDiscarded: (name: string) => discarded.push(name),
    client: { resource: () => ({ patch, list: async () => ({ items: volumes, resourceVersion: RESTORED }) }) },
    informer: { list: () => volumes },
    volumes: { pathsInUse: async () => new Set([join(root, "used")]) },
    node: "n1",
    localPathRoot: root,
    clock: new ManualClock(),
    log: silentLogger,
  } as unknown as ReclaimerOptions);
  const left = (): string[] => Object.keys(sizes).filter((name) => existsSync(join(root, name)));
  for (const item of await reclaimer.stock().list()) await item.remove(Infinity);
  expect([left(), discarded]).toEqual([
    ["used", "rebound", "restored", "bound"],
    ["large", "small"],
  ]);
});

it("keeps the folder of a deleted volume while another project has a claim for it", async () => {
  const root = mkdtempSync(join(tmpdir(), "reclaimer-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = join(root, "lent");
  mkdirSync(path);
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
  const deletion = { deletionTimestamp: "2026-01-01T00:00:00Z", finalizers: [LOCAL_PATH_FINALIZER] };
  const object = {
    metadata: { name: "lent", labels: { [HOSTNAME_LABEL]: "n1" }, annotations, ...deletion },
    spec: { local: { path }, persistentVolumeReclaimPolicy: "Delete" },
  };
  const reclaim = (phase: string) =>
    new Promise((info) => {
      const list = () => [{ spec: { hostPath: { path } }, status: { phase } }];
      new Reclaimer({
        client: { resource: () => ({ patch: async () => {} }) },
        informer: { list, get: () => object, onChange: (listener: (event: object) => void) => listener({ object }) },
        volumes: { pathsInUse: async () => new Set(), onRemove() {} },
        node: "n1",
        localPathRoot: root,
        clock: new ManualClock(),
        log: { info },
      } as unknown as ReclaimerOptions).start();
    });
  expect([await reclaim("Bound"), existsSync(path)]).toEqual(["volume not reclaimed yet", true]);
  expect([await reclaim("Released"), existsSync(path)]).toEqual(["volume reclaimed", false]);
});

function deleted(path: string, policy: string, metadata: object = {}): PersistentVolume {
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
  const deletion = { deletionTimestamp: "2026-01-01T00:00:00Z", finalizers: ["other", LOCAL_PATH_FINALIZER] };
  return {
    metadata: { name: "pv", uid: "u", labels: { [HOSTNAME_LABEL]: "n1" }, annotations, ...deletion, ...metadata },
    spec: { local: { path }, persistentVolumeReclaimPolicy: policy },
  } as PersistentVolume;
}

it.each([
  { labels: { [HOSTNAME_LABEL]: "n2" } },
  { deletionTimestamp: undefined },
  { finalizers: [] },
  { finalizers: [LOCAL_PATH_FINALIZER, "kubernetes.io/pv-protection"] },
])("does not reclaim a volume with %o", (metadata) => {
  expect(reclaimStep(deleted("/pv", "Delete", metadata), "n1")).toBe("nothing");
});

/** Starts a reclaimer for a deleted volume whose folder a pod uses. */
function startReclaimer(policy: string) {
  const root = mkdtempSync(join(tmpdir(), "reclaimer-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = join(root, "pv");
  mkdirSync(path);
  const object = deleted(path, policy);
  const clock = new ManualClock();
  const events = new EventEmitter();
  const inUse = new Set([path]);
  const after = vi.spyOn(clock, "after");
  const patch = vi.fn<(name: string, patch: object) => Promise<void>>(async () => {});
  const get = vi.fn<() => object>(() => object);
  const on = (name: string) => (listener: () => void) => {
    events.on(name, listener);
    return () => events.off(name, listener);
  };
  const reclaimer = new Reclaimer({
    client: { resource: () => ({ patch }) },
    informer: { list: () => [], get, onChange: on("change") },
    volumes: { pathsInUse: async () => inUse, onRemove: on("remove") },
    node: "n1",
    localPathRoot: root,
    clock,
    log: silentLogger,
  } as unknown as ReclaimerOptions);
  reclaimer.start();
  for (let changes = 0; changes < 2; changes++) events.emit("change", { object });
  const called = (spy: object, times: number) =>
    vi.waitFor(() => expect(spy).toHaveBeenCalledTimes(times), { interval: 1, timeout: 10_000 });
  return { after, called, clock, events, get, inUse, patch, path, reclaimer };
}

it("removes only its own finalizer from a volume that is retained", async () => {
  const { called, patch, path } = startReclaimer("Retain");
  await called(patch, 1);
  expect(patch).toHaveBeenCalledWith("pv", { type: "merge", body: { metadata: { uid: "u", finalizers: ["other"] } } });
  expect(existsSync(path)).toBe(true);
});

it("retries while a pod uses the folder, and at once after the removal of a pod", async () => {
  const { after, called, clock, events, inUse, patch, path } = startReclaimer("Delete");
  await called(after, 1);
  clock.advance(1000);
  await called(after, 2);
  expect([existsSync(path), patch.mock.calls]).toEqual([true, []]);
  inUse.clear();
  events.emit("remove");
  await called(patch, 1);
  expect(existsSync(path)).toBe(false);
});

it("ends its watch and its retries at a stop", async () => {
  const { after, called, clock, events, get, reclaimer } = startReclaimer("Delete");
  await called(after, 1);
  reclaimer.stop();
  get.mockClear();
  clock.advance(60_000);
  expect([events.listenerCount("change"), get.mock.calls]).toEqual([0, []]);
});
