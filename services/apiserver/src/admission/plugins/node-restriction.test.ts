import {
  type KubeObject,
  LEASES,
  NODES,
  OWN_KEYS,
  PERSISTENTVOLUMES,
  PODS,
  PROJECTBACKUPS,
  type Resource,
  WIREGUARD_KEY,
} from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Fixture, callerNamed, podNamed, startPipeline } from "../../../testing/fixture.ts";
import { restrictNode } from "./node-restriction.ts";

const admin = callerNamed("admin", "system:masters").user;
const node = callerNamed("system:node:n1", "system:nodes").user;

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  await fixture.create(podNamed("p1", { nodeName: "n1" }));
  await fixture.create(podNamed("p2", { nodeName: "n2" }));
});
afterAll(() => fixture.stop());

describe("a node may write", () => {
  const asNode = { user: node };
  const nodes = { apiVersion: "v1", kind: "Node" };
  const own = { resource: { ...PODS } as Resource };

  it("itself, with its own labels", async () => {
    const create = (metadata: object, more: object = {}): Promise<KubeObject> =>
      fixture.create({ ...nodes, metadata, ...more } as KubeObject, asNode);
    await expect(create({ name: "n2" })).rejects.toThrow(
      'nodes "n2" is forbidden: node "n1" is not allowed to modify node "n2"',
    );
    await expect(create({ name: "n1", labels: { "node-restriction.kubernetes.io/zone": "a" } })).rejects.toThrow(
      'nodes "n1" is forbidden: is not allowed to set the following labels: node-restriction.kubernetes.io/zone',
    );
    const status = { addresses: [{ type: "InternalIP", address: "127.0.0.1" }] };
    await expect(create({ name: "n1" }, { status })).rejects.toMatchObject({ code: "Forbidden" });
    const annotations = { "alpha.kubernetes.io/provided-node-ip": "169.254.169.254" };
    await expect(create({ name: "n1", annotations })).rejects.toThrow("cannot use the address 169.254.169.254");
    await create({ name: "n1", labels: { "kubernetes.io/hostname": "n1" } });
  });

  it("no taints, owners or restricted labels", async () => {
    const change = (body: object): Promise<unknown> =>
      fixture.pipeline.patch(asNode, { resource: NODES as Resource, name: "n1" }, { type: "merge", body });
    const taint = { key: "a", effect: "NoSchedule" };
    await expect(change({ spec: { taints: [taint] } })).rejects.toThrow('node "n1" is not allowed to modify taints');
    const owner = { apiVersion: "v1", kind: "Node", name: "n1", uid: "u" };
    await expect(change({ metadata: { ownerReferences: [owner] } })).rejects.toThrow("to modify ownerReferences");
    for (const label of ["node-role.kubernetes.io/control-plane", "node-restriction.kubernetes.io/a"]) {
      await expect(change({ metadata: { labels: { [label]: "x" } } })).rejects.toThrow(`modify labels: ${label}`);
    }
    await change({ metadata: { labels: { "example.com/rack": "7", "kubernetes.io/os": "linux" } } });
  });

  it("no label that selects another node", async () => {
    const labels = { "kubernetes.io/arch": "arm64", tier: "db", "csi.test/zone": "a", "csi.test/node": "n3" };
    await fixture.create({ ...nodes, metadata: { name: "n3", labels } });
    for (const [name, topologyKeys] of Object.entries({ n1: ["tier"], n3: ["csi.test/zone", "csi.test/node"] })) {
      const spec = { drivers: [{ name: "csi.test", nodeID: name, topologyKeys }] };
      await fixture.create({
        apiVersion: "storage.k8s.io/v1",
        kind: "CSINode",
        metadata: { name },
        spec,
      } as KubeObject);
    }
    const target = { resource: NODES as Resource, name: "n1" };
    const set = (wanted: object, more = {}): Promise<unknown> =>
      fixture.pipeline.patch(asNode, { ...target, ...more }, { type: "merge", body: { metadata: { labels: wanted } } });
    for (const taken of [{ "kubernetes.io/hostname": "n3" }, { tier: "db" }, { "csi.test/node": "n3" }]) {
      await expect(set(taken)).rejects.toThrow("selects other nodes");
      await expect(set(taken, { subresource: "status" })).rejects.toThrow("selects other nodes");
    }
    await set({ "kubernetes.io/arch": "arm64", "csi.test/zone": "a", "csi.test/node": "n1" });
  });

  it("its WireGuard key, which other users cannot change", async () => {
    const setKey = (user: typeof admin, key: string): Promise<unknown> => {
      const body = { metadata: { annotations: { [WIREGUARD_KEY]: key } } };
      return fixture.pipeline.patch({ user }, { resource: NODES as Resource, name: "n1" }, { type: "merge", body });
    };
    await setKey(node, "a");
    await setKey(admin, "a");
    await expect(setKey(admin, "b")).rejects.toThrow("only the node itself can change its annotation");
  });

  it("its own pods", async () => {
    const target = { ...own, namespace: "default", name: "p2" };
    await expect(fixture.pipeline.delete(asNode, target, {})).rejects.toThrow(
      'pods "p2" is forbidden: node "n1" can only delete pods with spec.nodeName set to itself',
    );
    const status = { type: "merge", body: { status: { phase: "Running" } } } as const;
    await expect(fixture.pipeline.patch(asNode, { ...target, subresource: "status" }, status)).rejects.toThrow(
      'pods "p2" is forbidden: node "n1" can only update pod status for pods with spec.nodeName set to itself',
    );
    // An error of the patch or of validation would reveal the pod's content.
    for (const operation of [
      { op: "test", path: "/spec/containers/0/image", value: "guess" },
      { op: "copy", from: "/spec/containers/0/image", path: "/status/podIP" },
    ]) {
      const patch = { type: "json", body: [operation] } as const;
      await expect(fixture.pipeline.patch(asNode, { ...target, subresource: "status" }, patch)).rejects.toThrow(
        "can only update pod status for pods with spec.nodeName set to itself",
      );
    }
    const pod = { ...target, name: "p1", subresource: "status" };
    await fixture.pipeline.patch(asNode, pod, status);
    for (const field of ["labels", "annotations"]) {
      const body = { metadata: { [field]: { app: "other" } } };
      await expect(fixture.pipeline.patch(asNode, pod, { type: "merge", body })).rejects.toThrow(
        `node "n1" cannot update ${field} through pod status`,
      );
    }
  });

  it("may only remove its finalizer from its own volumes and report backups", () => {
    const volume = (finalizers: string[], more: object = {}, annotations: Record<string, string> = {}): KubeObject =>
      ({
        metadata: { name: "v", labels: { "kubernetes.io/hostname": "n1" }, annotations, finalizers },
        spec: { local: { path: "/x" }, ...more },
      }) as KubeObject;
    const ours = "trireme.dev/local-path";
    const theirs = "kubernetes.io/pv-protection";
    const before = volume([theirs, ours]);
    const change =
      (next: KubeObject, user = node) =>
      () =>
        restrictNode(user, PERSISTENTVOLUMES as Resource, next, before);
    expect(change(volume([theirs]))).not.toThrow();
    const message =
      'persistentvolumes "v" is forbidden: node "n1" can only remove its finalizer from its own volumes and report backups';
    expect(change(volume([]))).toThrow(message);
    expect(change(volume([theirs], { claimRef: { name: "mine" } }))).toThrow(message);
    expect(change(volume([theirs, ours], {}, { "backup.trireme.dev/problem": "1" }))).not.toThrow();
    expect(change(volume([theirs, ours], {}, { "backup.trireme.dev/restore-source": "a/b" }))).toThrow(message);
    const ownerReferences = [{ apiVersion: "v1", kind: "Node", name: "gone", uid: "1" }];
    expect(change({ ...before, metadata: { ...before.metadata, ownerReferences } })).toThrow(message);
    const other = callerNamed("system:node:n2", "system:nodes").user;
    expect(change(volume([theirs]), other)).toThrow('node "n2" can only remove');
    expect(change(volume([]), admin)).not.toThrow();

    const moving = { status: { data: { operation: { phase: "Preparing", node: "n2", from: "n1" } } } };
    const whileMoving = (user: typeof node, next: KubeObject) => () =>
      restrictNode(user, PERSISTENTVOLUMES as Resource, { ...next, ...moving }, { ...volume([ours]), ...moving });
    const report = (user: typeof node, key: string) => whileMoving(user, volume([ours], {}, { [key]: "{}" }));
    expect(whileMoving(other, volume([ours]))).not.toThrow();
    expect(whileMoving(other, volume([]))).toThrow("can only");

    // Spelled out, so that an edit of the table alone cannot give nodes a new right.
    const reported = new Set([
      ...["used-bytes", "has-data", "discarded"].map((name) => `trireme.dev/${name}`),
      "backup.trireme.dev/problem",
    ]);
    for (const { key } of OWN_KEYS) {
      if (reported.has(key)) expect(report(node, key), key).not.toThrow();
      else expect(report(node, key), key).toThrow("can only");
      expect(report(other, key), key).toThrow("can only");
    }
  });

  it("its own part of a running backup", () => {
    const nodes = [{ name: "n1" }, { name: "n2" }];
    const volumes = nodes.map(({ name }) => ({ name: `on-${name}`, node: name }));
    const backup = (status: object) => ({
      metadata: { name: "b" },
      status: { phase: "Running", nodes, volumes, ...status },
    });
    const report =
      (status: object, before = {}) =>
      () =>
        restrictNode(node, PROJECTBACKUPS as Resource, backup(status), backup(before));
    const paused = { phase: "Paused" };
    const saved = { snapshot: "s" };
    expect(
      report({ nodes: [{ ...nodes[0], ...paused }, nodes[1]], volumes: [{ ...volumes[0], ...saved }, volumes[1]] }),
    ).not.toThrow();
    for (const status of [
      { phase: "Succeeded" },
      { nodes: [nodes[0]] },
      { nodes: [nodes[0], { ...nodes[1], ...paused }] },
      { volumes: [volumes[0], { ...volumes[1], ...saved }] },
      { volumes: [volumes[0], { ...volumes[1], node: "n1" }] },
      { nodes: [{ ...nodes[0], phase: "x".repeat(5000) }, nodes[1]] },
      { volumes: [{ ...volumes[0], message: "x".repeat(5000) }, volumes[1]] },
    ])
      expect(report(status), JSON.stringify(status)).toThrow("can only");
    expect(report({}, { nodes: [{ name: "n1", phase: "Finished" }, nodes[1]] })).toThrow("can only");
  });

  it("its own Lease", async () => {
    const create = (name: string): Promise<unknown> =>
      fixture.pipeline.create(
        asNode,
        { resource: LEASES as Resource, namespace: "kube-node-lease" },
        { metadata: { name }, spec: { holderIdentity: name } },
        {},
      );
    await expect(create("n2")).rejects.toThrow("can only access node lease with the same name");
    await create("n1");
  });
});
