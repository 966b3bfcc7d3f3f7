/**
 * Goal: a user can see what changed and go back, with their own rights. Method: ten kinds of writes by kubectl, each
 * undone by `tri undo`, and checked in the API and in a volume.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  ROOT,
  applyText,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { eventually, must, run } from "../process.ts";

const NS = "undo";
const IMAGE = "trireme.local/hello:1";
const DEFINITION = "notes.undo.example.com";
const dir = mkdtempSync(join(tmpdir(), "undo-"));

const CLAIM = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data, namespace: ${NS} }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 64Mi } } }`;

const APPLICATION = `${CLAIM}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: ${NS} }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: ${IMAGE}, volumeMounts: [{ name: data, mountPath: /data }] }]
      volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NS} }
spec: { selector: { app: web }, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Secret
metadata: { name: key, namespace: ${NS} }
stringData: { password: first }`;

const inProject = (...args: string[]): Promise<string> => kubectl("-n", NS, ...args);
const get = async (object: string): Promise<Any> => JSON.parse(await kubectl("get", object, "-n", NS, "-o", "json"));
const exists = async (object: string): Promise<boolean> => (await tryKubectl(["get", object, "-n", NS])).code === 0;
const undo = (...words: string[]): Promise<string> => triOk("undo", ...words, "-n", NS, "--yes");
const sh = (script: string): Promise<string> =>
  eventually("the pod runs", () => inProject("exec", "deployment/web", "--", "sh", "-c", script));

async function lastId(object: string): Promise<string> {
  return JSON.parse(await triOk("history", object, "-n", NS, "-o", "json")).at(-1).id;
}

async function deleteClaim(): Promise<void> {
  await inProject("scale", "deployment/web", "--replicas=0");
  await inProject("delete", "pvc/data");
}

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  await applyText(APPLICATION);
  await sh("echo kept >/data/file");
});

afterAll(async () => {
  await tryKubectl(["delete", "crd", DEFINITION, "--ignore-not-found"]);
  await tri(["user", "remove", "undoer"]);
  await leaveNamespace(NS);
  rmSync(dir, { recursive: true });
});

describe("tri undo", () => {
  it("reverts a create, which is the caller's last change, only after confirmation", async () => {
    await inProject("create", "configmap", "extra");
    expect(await triOk("undo", "-n", NS, "--dry-run")).toContain(`delete ConfigMap ${NS}/extra`);
    expect((await tri(["undo", "-n", NS])).stderr).toContain("--yes");
    expect(await exists("configmap/extra")).toBe(true);
    await undo();
    expect(await exists("configmap/extra")).toBe(false);
  });

  it("reverts a new image, which history, diff and get --at show", async () => {
    const before = new Date().toISOString();
    await inProject("set", "image", "deployment/web", "c=trireme.local/missing:1");
    expect(await triOk("history", "web", "-n", NS)).toMatch(/ web: image changed$/m);
    expect(await triOk("diff", "--since", before, "-n", NS)).toMatch(/^\+ .*image: trireme.local\/missing:1$/m);
    expect(await triOk("get", "deployment/web", "--at", before, "-n", NS, "-o", "wide")).toContain(IMAGE);
    await undo("deployment/web");
    await inProject("rollout", "status", "deployment/web", "--timeout=60s");
    expect(await triOk("events", "--since", "1h", "-n", NS)).toContain("ScalingReplicaSet");
  });

  it("reverts a scale", async () => {
    await inProject("scale", "deployment/web", "--replicas=0");
    await undo("deployment/web");
    expect((await get("deployment/web")).spec.replicas).toBe(1);
  });

  it("reverts the edit of a Secret without showing its values", async () => {
    await inProject("patch", "secret/key", "-p", '{"stringData":{"password":"second"}}');
    const id = await lastId("secret/key");
    expect(await triOk("history", id, "--show-secrets")).toContain(btoa("second"));
    const shown = (await triOk("history", id)) + (await triOk("history", id, "-o", "json")) + (await undo(id));
    for (const value of ["first", "second"]) expect(shown).not.toContain(btoa(value));
    expect((await get("secret/key")).data.password).toBe(btoa("first"));
  });

  it("reverts a label, but not before a later change is undone", async () => {
    await inProject("label", "service/web", "tier=front");
    const id = await lastId("service/web");
    await inProject("patch", "service/web", "-p", '{"spec":{"type":"NodePort"}}');
    const refused = await tri(["undo", id, "--yes"]);
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining("has changed since")]);
    await undo("service/web");
    await undo(id);
    const { metadata, spec } = await get("service/web");
    expect([metadata.labels?.tier, spec.type]).toEqual([undefined, "ClusterIP"]);
  });

  it("restores a Deployment with an object that it owned", async () => {
    const owner = `{ apiVersion: apps/v1, kind: Deployment, name: web, uid: ${(await get("deployment/web")).metadata.uid} }`;
    await applyText(
      `{ apiVersion: v1, kind: ConfigMap, metadata: { name: owned, namespace: ${NS}, ownerReferences: [${owner}] } }`,
    );
    await inProject("delete", "deployment/web");
    await eventually("the ConfigMap is collected", async () => expect(await exists("configmap/owned")).toBe(false));
    expect(await undo("deployment/web")).not.toContain("ReplicaSet");
    expect((await get("configmap/owned")).metadata.ownerReferences[0].uid).toBe(
      (await get("deployment/web")).metadata.uid,
    );
    expect(await sh("cat /data/file")).toBe("kept\n");
  });

  it("restores a definition with its custom resources", async () => {
    await applyText(`
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: ${DEFINITION} }
spec:
  group: undo.example.com
  scope: Namespaced
  names: { plural: notes, kind: Note }
  versions:
    - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, properties: { text: { type: string } } } } }`);
    await eventually("the kind is served", () =>
      applyText(
        `{ apiVersion: undo.example.com/v1, kind: Note, metadata: { name: one, namespace: ${NS} }, text: hello }`,
      ),
    );
    await kubectl("delete", "crd", DEFINITION);
    await undo(`crd/${DEFINITION}`);
    expect((await get(`${DEFINITION}/one`)).text).toBe("hello");
  });

  it("restores a namespace with the data of its volume", async () => {
    const { clusterIP } = (await get("service/web")).spec;
    await kubectl("delete", "namespace", NS, "--wait=false");
    expect(await undo(`namespace/${NS}`)).not.toContain("starts empty");
    expect(await sh("cat /data/file")).toBe("kept\n");
    expect((await get("service/web")).spec.clusterIP).toBe(clusterIP);
    expect((await get(`${DEFINITION}/one`)).text).toBe("hello");
  });

  it("lets a tenant restore a claim with its data, and nothing outside of the project", async () => {
    const kubeconfig = join(dir, "kubeconfig");
    writeFileSync(kubeconfig, await triOk("user", "add", "undoer", "--project", NS));
    const tenant = (...args: string[]): string[] => [...args, "--kubeconfig", kubeconfig];
    await deleteClaim();
    await must(join(ROOT, "tri"), tenant("undo", "pvc/data", "--yes"));
    await must(join(ROOT, "tri"), tenant("undo", "deployment/web", "--yes"));
    expect(await sh("cat /data/file")).toBe("kept\n");
    const listed = await run(join(ROOT, "tri"), tenant("history", "-A"));
    expect([listed.code, listed.stdout]).toEqual([0, expect.not.stringContaining("customresourcedefinition")]);
    expect(listed.stdout).toContain(`undoer@${NS}`);
    const foreign = await run(join(ROOT, "tri"), tenant("undo", await lastId(`crd/${DEFINITION}`), "--yes"));
    expect(foreign.stderr).toContain("not found");
  });

  it("starts a new claim of the same name empty, and keeps the data from a later namespace", async () => {
    const { uid } = (await get("pvc/data")).metadata;
    await deleteClaim();
    await applyText(CLAIM);
    await inProject("scale", "deployment/web", "--replicas=1");
    expect(await sh("ls /data")).toBe("");
    await freshNamespace(NS);
    await applyText(CLAIM.replace("name: data,", `name: data, annotations: { trireme.dev/restored-from: ${uid} },`));
    await eventually("the binding is refused", async () => {
      expect(await inProject("events", "--for", "pvc/data")).toContain("is not reserved for this namespace");
    });
  });
});
