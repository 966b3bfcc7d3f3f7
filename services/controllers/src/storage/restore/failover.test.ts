import { HOSTNAME_LABEL, NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, type Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { FRESH_COPY, LOCAL_PATH_PROVISIONER, MAX_LOSS } from "@trireme/extensions";
import type { RecoveryFacts } from "@trireme/operations";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { FailoverController, continuingVolumes } from "./failover.ts";

const node = (name: string, status: string) => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }] },
});
const fresh = (holder = "n2", fenceMs = 120_000) => ({
  [MAX_LOSS]: "2m",
  [FRESH_COPY]: JSON.stringify({ copy: { id: "0a", at: 0, bytes: 1, holder }, fenceMs, revision: 1 }),
});

const volume = (name: string, own: object) => ({
  metadata: {
    ...{ name, resourceVersion: "2", labels: { [HOSTNAME_LABEL]: "n1" } },
    annotations: { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...own },
  },
  spec: { claimRef: { namespace: "shop", name, uid: name }, local: {}, nodeAffinity: {} },
  status: { phase: "Bound" },
});

/** Returns the volumes that continue after the loss of n1, where one pod mounts `a` and `b`. */
function continuing(annotations: Record<string, object>): string[] {
  const volumes = Object.entries(annotations).map(([name, own]) => volume(name, own));
  const mounts = ["a", "b"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const templates = [{ metadata: { namespace: "shop" }, spec: { volumes: mounts } }];
  const nodes = [node("n1", "Unknown"), node("n2", "True"), node("n3", "Unknown")];
  const facts = { nodes, volumes, templates, pods: [], claims: [], namespaces: [] } as unknown as RecoveryFacts;
  return continuingVolumes("n1", facts).map((group) => group.map(({ metadata }) => metadata.name).join(""));
}

it("continues the volumes of a pod together, and leaves all others", () => {
  expect(continuing({ a: fresh(), b: fresh(), c: {}, d: fresh() }).toSorted()).toEqual(["ab", "d"]);
  expect(continuing({ a: fresh(), b: {} })).toEqual([]);
});

it.each([
  ["without max_loss", { [FRESH_COPY]: fresh()[FRESH_COPY] }],
  ["from before a shorter max_loss", fresh("n2", 300_000)],
  ["on a node that is down", fresh("n3")],
  ["with a malformed record", { [MAX_LOSS]: "2m", [FRESH_COPY]: '{"copy":null,"fenceMs":1,"revision":1}' }],
])("continues from no copy %s", (_, a) => expect(continuing({ a })).toEqual([]));

it("continues the other volumes of a node if a claim is gone or rejects the request", async () => {
  const cluster = new FakeCluster();
  for (const one of [node("n1", "Unknown"), node("n2", "True")]) cluster.put(NODES as Resource, one);
  for (const name of ["gone", "a", "b"]) cluster.put(PERSISTENTVOLUMES as Resource, volume(name, fresh()));
  for (const name of ["a", "b"])
    cluster.put(PERSISTENTVOLUMECLAIMS as Resource, { metadata: { name, namespace: "shop", uid: name } });
  cluster.deliver();
  cluster.resultOf = () => (cluster.requests.length === 1 ? new TriremeError("Invalid", "too long") : "ok");
  await new FailoverController(cluster.context, () => 0).reconcile("n1");
  expect(cluster.events).toEqual(["PersistentVolumeClaim a: VolumeRequestFailed: too long"]);
  expect(JSON.stringify(cluster.list("persistentvolumeclaims")[1])).toContain("isFailover");
});
