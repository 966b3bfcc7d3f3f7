import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { HAND_OVER, HOSTNAME_LABEL, type Node, ORPHANED_FOLDERS, type PersistentVolume } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { stampedVolumes, writeStamp } from "../volumes/stamps.ts";
import { Replacer, type ReplacerOptions } from "./replacer.ts";

/** Starts the move of one volume for each of the namespaces. */
function move(namespaces: string[], save: (volume: PersistentVolume) => Promise<unknown>, clock = new ManualClock()) {
  const root = mkdtempSync(`${tmpdir()}/trireme-replacer-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const volumes = namespaces.map((namespace, i): PersistentVolume => {
    const name = `pv${i}`;
    mkdirSync(`${root}/${name}`);
    const request = { id: "r", source: "move", phase: "Sending", from: "n1", node: "n2" } as const;
    return {
      metadata: { name, labels: { [HOSTNAME_LABEL]: "n1" } },
      status: { data: { operation: { ...request, volumes: [name], since: 0, revision: 0 } } },
      spec: { local: { path: `${root}/${name}` }, claimRef: { namespace, name } },
    };
  });
  const replacer = new Replacer({
    node: "n1",
    localPathRoot: root,
    informer: {
      list: () => volumes,
      get: (_: string, name: string) => volumes.find(({ metadata }) => metadata.name === name),
      onChange: (listener: (change: object) => void) => volumes.forEach((object) => listener({ object })),
    },
    store: { save },
    isSaving: () => false,
    clock,
    log: silentLogger,
  } as unknown as ReplacerOptions);
  replacer.start();
  onTestFinished(() => replacer.stop());
}

it("sends the volume of another namespace while the transfers of one hang", async () => {
  const sending: unknown[] = [];
  move(["flood", "flood", "flood", "other"], ({ spec }) => new Promise(() => sending.push(spec.claimRef?.namespace)));
  await expect.poll(() => sending.map(String).toSorted()).toEqual(["flood", "flood", "other"]);
});

it("retries a long transfer after an outage, although its first attempt was forbidden", async () => {
  const clock = new ManualClock();
  let attempts = 0;
  const save = async (): Promise<unknown> => {
    if (++attempts === 1) throw new TriremeError("Forbidden", "not authorized yet");
    if (attempts > 2) return new Promise(() => undefined);
    clock.advance(600_000);
    throw new TriremeError("ServiceUnavailable", "no server responds", { reason: "ServerUnreachable" });
  };
  move(["shop"], save, clock);
  await expect.poll(() => attempts).toBe(3);
});

/** Starts the phase `Preparing` of one volume for each image, in a namespace of that name. */
function prepare(images: string[], unpackImage: (namespace: string) => Promise<unknown>, from: object | undefined) {
  const root = mkdtempSync(`${tmpdir()}/trireme-replacer-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const volumes = images.map((image): PersistentVolume => {
    mkdirSync(`${root}/_set-aside/${image}/r/draft`, { recursive: true });
    const request = { id: "r", source: "move", phase: "Preparing", from: "n1", node: "n2", images: [image] } as const;
    return {
      metadata: { name: image, labels: { [HOSTNAME_LABEL]: "n1" } },
      status: { data: { operation: { ...request, volumes: [image], since: 0, revision: 0 } } },
      spec: { local: { path: `${root}/${image}` }, nodeAffinity: {}, claimRef: { namespace: image, name: image } },
    };
  });
  const clock = new ManualClock();
  const reports: string[] = [];
  let checks = 0;
  const patch = (name: string, body: object) =>
    reports.push(JSON.stringify(body).includes('"hasFailed":true') ? "failed" : name);
  const replacer = new Replacer({
    node: "n2",
    localPathRoot: root,
    informer: {
      list: () => volumes,
      get: (_: string, name: string) => volumes.find(({ metadata }) => metadata.name === name),
      onChange: (listener: (change: object) => void) => volumes.forEach((object) => listener({ object })),
    },
    unpackImage,
    nodeOf() {
      checks += 1;
      return from;
    },
    isSaving: () => false,
    client: { resource: () => ({ patch }) },
    clock,
    log: silentLogger,
  } as unknown as ReplacerOptions);
  replacer.start();
  onTestFinished(() => replacer.stop());
  return { clock, reports, checks: () => checks };
}

const never = (): Promise<never> => new Promise(() => undefined);

it("reports a prepared folder only once the images are unpacked, and holds up no other namespace", async () => {
  const unpacked = Promise.withResolvers<unknown>();
  const unpack = async (name: string) => (name === "broken" ? Promise.reject(new Error("no room")) : unpacked.promise);
  const { checks, reports } = prepare(["a", "b", "c", "broken"], unpack, { metadata: {} });
  await expect.poll(checks).toBe(4);
  await expect.poll(() => reports).toEqual(["broken"]);
  unpacked.resolve({ status: "found" });
  await expect.poll(() => reports.toSorted()).toEqual(["a", "b", "broken", "c"]);
});

it.each([
  ["a move", {}, 300_000],
  ["a hand-over", { [HAND_OVER]: "Moving" }, 20_000],
])("limits the wait of %s for an image that hangs", async (_, annotations, limitMs) => {
  const { checks, clock, reports } = prepare(["a"], never, { metadata: { annotations } });
  await expect.poll(checks).toBe(1);
  clock.advance(limitMs - 1000);
  await expect.poll(checks).toBe(2);
  expect(reports).toEqual([]);
  clock.advance(1000);
  await expect.poll(() => reports).toEqual(["a"]);
});

it("does not wait for the images of a lost node's pods", async () => {
  const { reports } = prepare(["a"], never, undefined);
  await expect.poll(() => reports).toEqual(["a"]);
});

it("reports the folder of a volume that has vanished, and not one that its deleted volume has retained", async () => {
  const root = mkdtempSync(`${tmpdir()}/trireme-replacer-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const name of ["retained", "vanished"]) mkdirSync(`${root}/${name}`);
  for (const name of ["retained", "vanished", "removed", "new"]) await writeStamp(root, name, { epoch: 0 });
  const gone = [{ name: "retained", deletionTimestamp: "2027-01-01T00:00:00Z" }, { name: "vanished" }];
  const reported = Promise.withResolvers<Node>();
  const clock = new ManualClock();
  const replacer = new Replacer({
    node: "n1",
    localPathRoot: root,
    informer: {
      hasSynced: true,
      list: () => [],
      get: () => undefined,
      onChange: (listener: (change: object) => void) =>
        gone.forEach((metadata) => listener({ type: "deleted", object: { metadata, spec: {} } })),
    },
    readVolume: async (name: string) => (name === "new" ? {} : undefined),
    ownNode: () => ({ metadata: { name: "n1" } }),
    client: { resource: () => ({ patch: (_: string, { body }: { body: Node }) => reported.resolve(body) }) },
    clock,
    log: silentLogger,
  } as unknown as ReplacerOptions);
  replacer.start();
  onTestFinished(() => replacer.stop());
  clock.advance(5000);
  expect((await reported.promise).metadata.annotations![ORPHANED_FOLDERS]).toBe("vanished");
  expect((await stampedVolumes(root)).toSorted()).toEqual(["new", "vanished"]);
  expect(existsSync(`${root}/retained`)).toBe(true);
});

it("marks a folder of the machine as having data only on the node that saves it", async () => {
  const root = mkdtempSync(`${tmpdir()}/trireme-replacer-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const volumes = Object.entries({ foreign: "n2", own: "n1" }).map(([name, home]) => ({
    metadata: { name, labels: { [HOSTNAME_LABEL]: home } },
    spec: { hostPath: { path: root } },
  }));
  await writeStamp(root, "foreign", { epoch: 0 });
  const marked: string[] = [];
  const swept = Promise.withResolvers<void>();
  const clock = new ManualClock();
  const replacer = new Replacer({
    node: "n1",
    localPathRoot: root,
    informer: {
      hasSynced: true,
      list: () => volumes,
      get: (_: string, name: string) => volumes.find(({ metadata }) => metadata.name === name),
      onChange: (listener: (change: object) => void) => volumes.forEach((object) => listener({ object })),
    },
    hasBackups: () => true,
    ownNode: () => swept.resolve(),
    client: { resource: () => ({ patch: (name: string) => marked.push(name) }) },
    clock,
    log: silentLogger,
  } as unknown as ReplacerOptions);
  replacer.start();
  onTestFinished(() => replacer.stop());
  clock.advance(5000);
  await swept.promise;
  expect([...new Set(marked)]).toEqual(["own"]);
});
