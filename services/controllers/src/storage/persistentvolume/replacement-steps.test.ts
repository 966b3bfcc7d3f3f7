/** Goal: single decisions that the complete runs of decide-requests.test.ts do not reach. */
import { HOSTNAME_LABEL, type PersistentVolume, type Pod } from "@trireme/api";
import * as x from "@trireme/contracts";
import { expect, it } from "vitest";
import { advanceReplacement } from "./advance-replacement.ts";
import { type ClaimObserved, PROVISIONED_BY, withAnnotations } from "./claim-decision.ts";
import { startReplacement } from "./start-replacement.ts";

const claimRef = { name: "a", namespace: "ns", uid: "c" };
const folder: PersistentVolume = {
  metadata: {
    name: "pv",
    labels: { [HOSTNAME_LABEL]: "n1" },
    annotations: { [PROVISIONED_BY]: x.LOCAL_PATH_PROVISIONER },
  },
  spec: { claimRef, local: { path: "/l/pv" }, nodeAffinity: {} },
};

function observe(volume: PersistentVolume, now = 0): ClaimObserved {
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  const claim = { metadata: claimRef, spec: { volumeName: "pv" } };
  return { claim, volumes: [volume], classes: [], pods: [], node: (name) => ({ metadata: { name }, status }), now };
}

it.each<[x.ReplacementPhase, number, Partial<x.ReplaceRequest>, string | undefined]>([
  ["Preparing", 12 * 3600_000, {}, undefined],
  ["Preparing", 12 * 3600_000 + 1, {}, "timed out while filling a new folder"],
  ["Stopping", 15 * 60_000, {}, "Confirming"],
  ["Stopping", 15 * 60_000 + 1, {}, "timed out while stopping the pods"],
  ["Receiving", 0, { source: "upload", isUploaded: true }, "Preparing"],
  ["Switching", 15 * 60_000, { source: "class" }, "the new volume was deleted"],
  ["Switching", 15 * 60_000 + 1, { source: "class" }, "timed out while switching"],
  ["OfLaterRelease" as never, 13 * 3600_000, {}, undefined],
])("the phase %s after %d ms, with the request %j, leads to: %s", (phase, ms, more, expected) => {
  const request: x.ReplaceRequest = { id: "r", source: "snapshot", ...more };
  const operation = { id: "r", source: request.source, node: "n1", volumes: ["pv"], phase, revision: 0, since: 1000 };
  const volume = x.withRecord(folder, { operation });
  const [action] = advanceReplacement(observe(volume, 1000 + ms), volume, request)!;
  const next = action?.type === "writeRecord" ? x.replacementOf(action.volume) : undefined;
  expect(next?.message ?? next?.phase).toBe(expected);
});

/** Returns a pod on the volume's node, with the services that it depends on. */
function podOf(name: string, dependsOn = "", more: Partial<Pod["metadata"]> = {}): Pod {
  const metadata = { name, labels: { [x.NAME_LABEL]: name }, annotations: { [x.DEPENDS_ON]: dependsOn }, ...more };
  return {
    metadata: { ...metadata, ownerReferences: [{ controller: true }] },
    spec: { containers: [], nodeName: "n1" },
    status: { phase: "Running" },
  } as unknown as Pod;
}

const nginx = podOf("nginx", "php=started");
const php = podOf("php");
const ending = podOf("nginx", "php=started", { deletionTimestamp: "2027-01-01T00:00:00Z" });
const unscheduled = { ...nginx, spec: { containers: [] }, status: { phase: "Pending" } } as Pod;

it.each<[string, x.Replacement["source"], Pod[], string[]]>([
  ["a move stops a client first", "move", [php, nginx], ["nginx"]],
  ["a move keeps a dependency until its client has ended", "move", [php, ending], []],
  ["a move does not wait for a client that does not run", "move", [php, unscheduled], ["php", "nginx"]],
  ["a move stops a cycle at once", "move", [podOf("php", "nginx"), nginx], ["php", "nginx"]],
  ["a restore stops all pods at once", "snapshot", [php, nginx], ["php", "nginx"]],
])("%s", (_, source, pods, stopped) => {
  const request = { id: "r", source, node: "n2" };
  const volume = x.withRecord(folder, {
    operation: { ...request, from: "n1", volumes: ["pv"], phase: "Stopping", revision: 0, since: 0 },
  });
  const { node, ...observed } = observe(volume);
  const knownNode: typeof node = (name) => (name === "" ? undefined : node(name));
  const actions = advanceReplacement({ ...observed, node: knownNode, pods }, volume, request)!;
  expect(actions.map((action) => (action.type === "stopPod" ? action.pod.metadata.name : action))).toEqual(stopped);
});

const withSpec = (spec: PersistentVolume["spec"]): PersistentVolume => ({ ...folder, spec: { claimRef, ...spec } });
const nfs = { server: "nas", path: "/a" };
const standbys = { id: "g", workload: "db", phase: "Running" as const, members: [] };

it.each<[string, PersistentVolume, Partial<x.ReplaceRequest>]>([
  ["already on node n1", folder, { source: "move" }],
  [
    "volume a is a folder that all nodes share, and needs no move",
    withSpec({ hostPath: { path: "/a" } }),
    { source: "move", node: "n2" },
  ],
  ["volume a has standbys, which need its present class", x.withCopies(folder, { standbys }), { source: "class" }],
  ["volume a is not a folder of a node", { metadata: { name: "pv" }, spec: { claimRef } }, {}],
  ["node n1 cannot mount volume a", withSpec({ csi: { driver: "d", volumeHandle: "h" } }), {}],
  ["volume a is read-only", withSpec({ nfs: { ...nfs, readOnly: true } }), {}],
  ["volume a is read-only", withSpec({ nfs, accessModes: ["ReadOnlyMany"] }), {}],
  ["volume a is excluded from backups", withAnnotations(withSpec({ nfs }), { [x.BACKUP_FOLDER]: "false" }), {}],
])("a request ends at its start: %s", (message, volume, request) => {
  expect(
    startReplacement(observe(volume), volume, { id: "r", source: "snapshot", node: "n1", ...request }).message,
  ).toBe(message);
});

it.each<[Partial<x.ReplaceRequest>, string[] | undefined]>([
  [{ source: "move", node: "n2" }, ["tools:1", "db:1", "ns.trireme.local/own:1"]],
  [{ source: "snapshot", node: "n2" }, ["tools:1", "db:1", "ns.trireme.local/own:1"]],
  [{ source: "snapshot", node: "n1" }, undefined],
])("the request %j lets its node prepare the images %j", (request, expected) => {
  const local = ["loaded:1", "ns.trireme.local/own:1"].map((image) => ({ image, imagePullPolicy: "Never" }));
  const pod = {
    metadata: { name: "db-0", ownerReferences: [{ controller: true }] },
    spec: { initContainers: [{ image: "tools:1" }, { image: "db:1" }], containers: [{ image: "db:1" }, ...local] },
  } as Pod;
  const started = startReplacement({ ...observe(folder), pods: [pod] }, folder, {
    id: "r",
    source: "move",
    ...request,
  });
  expect(started).toMatchObject({ phase: "Checking" });
  expect((started as x.Replacement).images).toEqual(expected);
});

it("a replacement names no images while a server cannot read them", () => {
  const metadata = { name: "db-0", ownerReferences: [{ controller: true }] };
  const pods = [{ metadata, spec: { containers: [{ image: "db:1" }] } } as Pod];
  const start = (omitsImages: boolean) =>
    startReplacement({ ...observe(folder), pods, omitsImages }, folder, { id: "r", source: "move", node: "n2" });
  expect(start(false)).toMatchObject({ phase: "Checking", images: ["db:1"] });
  expect(start(true)).toEqual({ ...start(false), images: undefined });
});
