import { DEPLOYMENTS, type KubeObject, REPLICASETS, type Resource, STATEFULSETS } from "@trireme/api";
import { REPLICATED_CLAIM, STANDBYS_LABEL, WARM_UP_SECONDS, WRITERS } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../../testing/fixture.ts";

const REFUSAL = "a second pod would write the volume data";
const ONE = { annotations: { [WRITERS]: "one" } };
const RECREATE = { strategy: { type: "Recreate" } };

interface Shape {
  readonly image?: string;
  readonly metadata?: object;
  readonly spec?: object;
  readonly annotations?: object;
  readonly mount?: object;
}

let fixture: Fixture;
let count = 0;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());

async function create(resource: Resource, { annotations, image = "app", metadata, mount, spec }: Shape) {
  const target = { resource, namespace: "default", name: `w${count++}` };
  const labels = { app: target.name };
  const pod = {
    containers: [{ name: "c", image, volumeMounts: [{ name: "v", mountPath: "/data", ...mount }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  };
  await fixture.create({
    apiVersion: "apps/v1",
    kind: resource.kind,
    metadata: { namespace: "default", name: target.name, ...metadata },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels, annotations }, spec: pod }, ...spec },
  } as KubeObject);
  return {
    name: target.name,
    patch: (body: object) => fixture.pipeline.patch(ADMIN, target, { type: "merge", body }),
    scale: (replicas: number) =>
      fixture.pipeline.patch(
        ADMIN,
        { ...target, subresource: "scale" },
        { type: "merge", body: { spec: { replicas } } },
      ),
  };
}

it.each<[string, Resource, Shape]>([
  ["a service that owns its volume", STATEFULSETS, { metadata: ONE }],
  ["such a service without the annotation", STATEFULSETS, { annotations: { [WARM_UP_SECONDS]: "6" } }],
  ["the manifest of a database", DEPLOYMENTS, { image: "docker.io/library/postgres:15" }],
  ["a ReplicaSet", REPLICASETS, { metadata: ONE }],
])("%s gets a second pod only with the annotation", async (_, resource, shape) => {
  const { patch, scale } = await create(resource, shape);
  await expect(scale(2)).rejects.toThrow(REFUSAL);
  await scale(0);
  await expect(patch({ spec: { replicas: 2 } })).rejects.toThrow(REFUSAL);
  await scale(1);
  await patch({ metadata: { annotations: { [WRITERS]: "many" } } });
  await scale(2);
});

it("does not advise several writers for a database", async () => {
  const { scale } = await create(DEPLOYMENTS, { image: "postgres:15" });
  await expect(scale(2)).rejects.toThrow(/corrupts a database; keep one replica$/);
});

it.each<Shape>([
  {},
  { image: "postgres", mount: { readOnly: true } },
  { image: "postgres", mount: { subPathExpr: "$(POD)" } },
])("scales the manifest %j as Kubernetes does", async (shape) => {
  const { patch } = await create(DEPLOYMENTS, shape);
  expect((await patch({ spec: { replicas: 2 } })).warnings).toEqual([]);
});

it("warns of a manifest that is unsafe from the start, and lets its controller work", async () => {
  const { name, patch } = await create(DEPLOYMENTS, { image: "postgres", spec: { replicas: 3 } });
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "Deployment", name, uid: "u", controller: true }];
  await (await create(REPLICASETS, { image: "postgres", metadata: { ownerReferences } })).scale(3);
  expect((await patch({ spec: { replicas: 2 } })).warnings.join()).toContain(REFUSAL);
  expect((await patch({ spec: { replicas: 1 } })).warnings.join()).toContain("set spec.strategy.type to Recreate");
});

it("rejects a rolling update, a mistyped annotation and an autoscaler", async () => {
  const { name, patch } = await create(DEPLOYMENTS, { metadata: ONE, spec: RECREATE });
  await expect(patch({ spec: { strategy: { type: "RollingUpdate" } } })).rejects.toThrow("runs two pods");
  await expect(patch({ metadata: { annotations: { [WRITERS]: "2" } } })).rejects.toThrow('"one" or "many"');
  const autoscaler = {
    apiVersion: "autoscaling/v2",
    kind: "HorizontalPodAutoscaler",
    metadata: { namespace: "default", name },
    spec: { scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name }, maxReplicas: 2 },
  };
  await expect(fixture.create(autoscaler)).rejects.toThrow(REFUSAL);
});

it("admits the members of a database with enough nodes, and only in their number", async () => {
  const labels = { [STANDBYS_LABEL]: "2" };
  const pod = { containers: [{ name: "c", image: "postgres" }] };
  const template = { metadata: { labels, annotations: { [REPLICATED_CLAIM]: "data" } }, spec: pod };
  const members = () => create(STATEFULSETS, { spec: { replicas: 3, selector: { matchLabels: labels }, template } });
  const addNode = (name: string, key: string) =>
    fixture.create({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name },
      spec: { taints: [{ key, effect: "NoSchedule" }] },
    } as KubeObject);
  await addNode("reserved", "dedicated");
  for (const name of ["a", "b"]) await addNode(name, "node.kubernetes.io/unreachable");
  await expect(members()).rejects.toThrow("need 3 nodes, but only 2");
  await addNode("c", "node.kubernetes.io/unschedulable");
  const set = await members();
  for (const count of [1, 4]) await expect(set.scale(count)).rejects.toThrow("cannot be scaled");
  for (const count of [0, 3]) await set.scale(count);
  const plain = { spec: { template: { metadata: { annotations: null } } } };
  await expect(set.patch(plain)).rejects.toThrow("cannot change");
});
