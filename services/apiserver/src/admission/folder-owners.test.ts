import { HOSTNAME_LABEL, type KubeObject, PERSISTENTVOLUMES, type Resource } from "@trireme/api";
import {
  EXCLUSIVE_FOLDER,
  LOCAL_PATH_FINALIZER,
  PART_OF_LABEL,
  READ_ONLY_FOLDER,
  VOLUME_ANNOTATIONS,
} from "@trireme/contracts";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";

const REFUSAL = "the project default writes";
const EXCLUSIVE = { annotations: { [EXCLUSIVE_FOLDER]: "true" } };
const READ_ONLY = { annotations: { [READ_ONLY_FOLDER]: "true" } };
const STORAGE = { storage: "1Gi" };

let fixture: Fixture;
let count = 0;
let path: string;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());
beforeEach(() => {
  path = `/srv/${count++}/data`;
});

const claimOf = (namespace: string, name = "data") => ({ claimRef: { namespace, name } });
const at = (folder: string) => ({ hostPath: { path: folder } });

function on(node: string) {
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }];
  return { nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } };
}

async function createVolume(spec: object, metadata: object = {}) {
  const target = { resource: PERSISTENTVOLUMES as Resource, name: `v${count++}` };
  await fixture.create({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: target.name, ...metadata },
    spec: { accessModes: ["ReadWriteOnce"], capacity: STORAGE, ...spec },
  } as KubeObject);
  return {
    patch: (body: object) => fixture.pipeline.patch(ADMIN, target, { type: "merge", body }),
    release: () =>
      fixture.pipeline.patch(
        ADMIN,
        { ...target, subresource: "status" },
        { type: "merge", body: { status: { phase: "Released" } } },
      ),
  };
}

const createOwner = () => createVolume({ ...at(path), ...claimOf("default"), ...on("a") }, EXCLUSIVE);

it("rejects a hand-written volume on an owned folder, on a part of it and around it", async () => {
  await createOwner();
  for (const folder of [path, `${path}/`, `/${path}/.`, `${path}/base`, "/srv", "/"])
    await expect(createVolume({ ...at(folder), ...claimOf("staging") })).rejects.toThrow(REFUSAL);
  await expect(createVolume(at(path))).rejects.toThrow(REFUSAL);
  await expect(createVolume({ local: { path }, ...on("a") })).rejects.toThrow(REFUSAL);
});

it("admits the owner, other folders, other nodes and named volumes", async () => {
  await createOwner();
  await createVolume({ ...at(path), ...claimOf("default", "second") });
  await createVolume({ ...at(`${path}-staging`), ...claimOf("staging") });
  await createVolume({ ...at(path), ...on("b") });
  await createVolume({ local: { path: `${path}/pvc-1` }, ...on("a") }, { finalizers: [LOCAL_PATH_FINALIZER] });
  const borrowed = { hostPath: { path: `${path}/pvc-1`, type: "Directory" }, ...claimOf("staging") };
  await createVolume(borrowed, { labels: { [PART_OF_LABEL]: "staging" } });
});

it("admits a reader, which cannot become a writer", async () => {
  await createOwner();
  const { patch } = await createVolume({ ...at(path), ...claimOf("staging") }, READ_ONLY);
  await expect(patch({ metadata: { annotations: null } })).rejects.toThrow(REFUSAL);
});

it("lets a volume keep a folder that it shares already, until its release", async () => {
  const owner = await createVolume({ ...at(path), ...claimOf("default") });
  const { patch, release } = await createVolume({ ...at(path), ...claimOf("staging") });
  await owner.patch({ metadata: EXCLUSIVE });
  await patch({ metadata: EXCLUSIVE, spec: { claimRef: { uid: "1" } } });
  await expect(patch({ spec: claimOf("other") })).rejects.toThrow(REFUSAL);
  await release();
  await patch({ metadata: { labels: { a: "b" } } });
  for (const claimRef of [null, { uid: null }, { uid: "2" }])
    await expect(patch({ spec: { claimRef } })).rejects.toThrow(REFUSAL);
});

it("rejects the return of an owner whose folder another project writes", async () => {
  const { patch, release } = await createVolume({ ...at(path), ...claimOf("shop") }, EXCLUSIVE);
  await patch({ spec: { claimRef: { uid: "1" } } });
  await release();
  await createVolume({ ...at(path), ...claimOf("default") });
  await expect(patch({ spec: { claimRef: { uid: null } } })).rejects.toThrow(REFUSAL);
});

it("protects the unmarked folder of a database only if a compose file mounts it", async () => {
  const deployDatabase = async (name: string, annotations: object) => {
    const metadata = { namespace: "default", name };
    const labels = { app: name };
    const pod = {
      containers: [{ name: "c", image: "postgres", volumeMounts: [{ name: "v", mountPath: "/data" }] }],
      volumes: [{ name: "v", persistentVolumeClaim: { claimName: name } }],
    };
    await createVolume({ ...at(`${path}/${name}`), ...claimOf("default", name) });
    await fixture.create({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { ...metadata, annotations },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: STORAGE } },
    } as KubeObject);
    await fixture.create({
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      metadata,
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
    } as KubeObject);
  };
  await deployDatabase("manifest", {});
  await createVolume({ ...at(`${path}/manifest`), ...claimOf("staging") });
  await deployDatabase("compose", { [VOLUME_ANNOTATIONS.source]: `folder:${path}/compose` });
  await expect(createVolume({ ...at(`${path}/compose`), ...claimOf("staging") })).rejects.toThrow(REFUSAL);
});
