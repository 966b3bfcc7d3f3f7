import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { LOCAL_PATH_FINALIZER, LOCAL_PATH_PROVISIONER, VOLUME_RELEASED_AT } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { Reclaimer, type ReclaimerOptions } from "./reclaimer.ts";

/** A revision after a restore of the cluster's state. */
const RESTORED = "1000000010";

it("discards the largest kept volumes until the disk has room, and none that a claim or a pod has", async () => {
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
  const reclaimer = new Reclaimer({
    client: { resource: () => ({ patch, list: async () => ({ items: volumes, resourceVersion: RESTORED }) }) },
    informer: { list: () => volumes },
    volumes: { pathsInUse: async () => new Set([join(root, "used")]) },
    node: "n1",
    localPathRoot: root,
    clock: new ManualClock(),
    log: silentLogger,
  } as unknown as ReclaimerOptions);
  const left = (): string[] => Object.keys(sizes).filter((name) => existsSync(join(root, name)));
  await reclaimer.discardKept(async () => left().length < 6);
  expect(left()).toEqual(["small", "used", "rebound", "restored", "bound"]);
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
