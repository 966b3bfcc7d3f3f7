/** Goal: a compose file is checked before any write, with the caller's rights, and its values stay with the caller. */
import {
  CONFIGMAPS,
  type KubeObject,
  NAMESPACES,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  SECRETS,
} from "@trireme/api";
import { errorFrom, sleep } from "@trireme/base";
import { type InspectRequest, type Inspection, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import type { Compose } from "@trireme/proto/trireme/api/v1/deploy";
import { applyObject, asApplied, createVolumes, readRecord, secretWith, storeOf } from "@trireme/release";
import { afterAll, expect, it } from "vitest";
import { ADMIN, callerNamed, startPipeline } from "../../testing/fixture.ts";
import { readManifest } from "../apply/manifest.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import type { Caller } from "../request/request.ts";
import { type PlanRequest, planRequest } from "./plan.ts";

const fixture = await startPipeline();
afterAll(() => fixture.stop());
const { pipeline } = fixture;
const api = apiAs(pipeline, ADMIN);

/** The responses for the image `slow`. */
const pull: Promise<Inspection>[] = [];
const found = (image: string): Inspection => ({
  status: "found",
  image: { reference: `${image}@sha256:${"a".repeat(64)}`, architectures: ["amd64"], config: {} },
});
const images = {
  list: async () => ({ images: [], architectures: ["amd64"] }),
  inspect: async (_: unknown, { image }: InspectRequest): Promise<Inspection> =>
    image === "missing" ? { status: "missing", message: "not found" } : image === "slow" ? pull.shift()! : found(image),
};

function plan(
  namespace: string,
  file: string,
  { caller = ADMIN, report, ...rest }: Partial<Compose> & Pick<PlanRequest, "report"> & { caller?: Caller } = {},
) {
  const compose = { file, variables: {}, files: {}, profiles: [], ...rest };
  const call = { caller, signal: new AbortController().signal, turn: () => undefined };
  return planRequest({ pipeline, images }, call, { namespace, compose, dryRun: false, ...(report && { report }) });
}

const web = (keys = "", image = "web"): string => `services:\n  web:\n    image: ${image}\n    ${keys}`;
const createNamespace = (name: string, labels = {}) =>
  api.resource<KubeObject>(NAMESPACES).create({ metadata: { name, labels } });

it("writes nothing until it is submitted, and then the volumes, the version and the request", async () => {
  const before = fixture.cache.revision;
  const file = web("volumes: [data:/data]\n    oom_kill_disable: true\nvolumes: {data: {}}");
  const planned = await plan("shop", file, { files: { "compose.override.yaml": Buffer.from("") } });
  expect(planned.changes).toContainEqual(expect.stringMatching(/^web: new/));
  expect(planned.warnings.join("\n")).toMatch(
    /^compose.yaml:5:5: ignored: oom_kill_disable[^]*override[^]*New volumes: data/m,
  );
  expect(fixture.cache.revision).toBe(before);
  const { spec } = await planned.submit({ requestID: "one", timeoutSeconds: 7 });
  expect(spec).toMatchObject({ author: "admin", requestID: "one", timeoutSeconds: 7, onFailure: "RollBack" });
  await api.resource(PERSISTENTVOLUMECLAIMS, "shop").get("data");
  await api.resource(SECRETS, "shop").get(spec.source!.secretName);
  expect((await readRecord(storeOf(api, "shop"), () => {})).project?.spec).toEqual(spec);
}, 60_000);

it("names the next run of a scheduled service", async () => {
  const { changes } = await plan("weekly", web("x-trireme: {schedule: 0 3 * * 7}"));
  expect(changes.at(-1)).toMatch(/^web: next run \S+ 03:00 UTC$/);
}, 60_000);

const volumes = api.resource<PersistentVolume>(PERSISTENTVOLUMES);

/** Leaves the volume of a project with the UID of a deleted claim, and returns its `claimRef` after `provide`. */
async function claimAfterRelease(project: string, provide: () => Promise<unknown>) {
  await provide();
  const { name } = (await volumes.list()).items.find(({ spec }) => spec.claimRef?.namespace === project)!.metadata;
  await volumes.patch(name, { type: "merge", body: { spec: { claimRef: { uid: "deleted" } } } });
  await provide();
  return (await volumes.get(name)).spec.claimRef;
}

it("creates the volume of an NFS export, which a later claim can bind again", async () => {
  const file = web("volumes: [data:/data]\nvolumes: {data: {driver_opts: {type: nfs, o: addr=nas, device: ':/x'}}}");
  const claimRef = await claimAfterRelease("nfs", async () => (await plan("nfs", file)).submit({}));
  expect([claimRef?.name, claimRef?.uid]).toEqual(["data", undefined]);
});

it("shares the code that lets a later claim bind the volume of a folder again", async () => {
  const spec = { volumeName: "folder", accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const version = { name: "folder", objects: [{ kind: "PersistentVolumeClaim", metadata: { name: "data" }, spec }] };
  const volume = { claim: "data", mounts: [], folder: { isNew: true, path: "/srv/data", node: undefined } };
  const planned = { version, conversion: { ...version, volumes: [volume as never] } };
  const claimRef = await claimAfterRelease("folder", () =>
    createVolumes(
      api,
      planned,
      async () => {},
      () => {},
    ),
  );
  expect([claimRef?.name, claimRef?.uid]).toEqual(["data", undefined]);
});

it("warns if its volumes would have no backup", async () => {
  const { name, namespace } = SETTINGS_CONFIGMAP;
  const body = { data: { "backup.peers": "on" } };
  await api.resource(CONFIGMAPS, namespace).patch(name, { type: "merge", body });
  const { warnings } = await plan("shop", web("volumes: [data:/data]\nvolumes: {data: {}}"));
  expect(warnings).toContainEqual(expect.stringContaining("no volume is backed up"));
});

it("refuses what the cluster would not run, with its line", async () => {
  await createNamespace("strict", { "pod-security.kubernetes.io/enforce": "baseline" });
  const spec = { type: "LoadBalancer", ports: [{ port: 8080 }] };
  const holder = { apiVersion: "v1", kind: "Service", metadata: { name: "holder", namespace: "default" }, spec };
  await applyObject(api, asApplied(holder));
  const status = { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } };
  const target = { ...asApplied(holder), namespace: "default", name: "holder", subresource: "status" };
  await pipeline.patch(ADMIN, target, { type: "merge", body: { status } });
  const before = fixture.cache.revision;
  for (const [file, code, message] of [
    [web("privileged: true"), "Forbidden", /^compose.yaml:2:3: .* violates PodSecurity/],
    [web("ports: ['8080:80']"), "BadRequest", /^compose.yaml:4:5: .* already published by Service default.holder/],
    [web("", "missing"), "BadRequest", /^compose.yaml:3:5: the image missing of web is not available/],
    [web("env_file: /etc/passwd"), "BadRequest", /^compose.yaml:4:15: .etc.passwd: no such file; add it to `files`/],
    [web("volumes: [a:/a]\nvolumes: {a: {external: true}}"), "BadRequest", /^compose.yaml:5:11: .* does not exist/],
  ] as const)
    await expect(plan("strict", file)).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
  for (const namespace of ["", "Shop", "kube-system"])
    await expect(plan(namespace, web())).rejects.toMatchObject({ code: "BadRequest" });
  expect(fixture.cache.revision).toBe(before);
});

it("has only the rights of the caller", async () => {
  const caller = callerNamed("eve");
  await expect(plan("shop", web(), { caller })).rejects.toMatchObject({ code: "Forbidden" });
  const metadata = { name: "eve", namespace: "shop" };
  const rbac = { apiVersion: "rbac.authorization.k8s.io/v1", metadata };
  const rules = [{ verbs: ["get", "list"], apiGroups: ["*"], resources: ["*"] }];
  await fixture.create({ ...rbac, kind: "Role", rules } as KubeObject);
  const binding = { roleRef: { kind: "Role", name: "eve" }, subjects: [{ kind: "User", name: "eve" }] };
  await fixture.create({ ...rbac, kind: "RoleBinding", ...binding });
  await expect(plan("shop", web(), { caller })).rejects.toThrow('cannot create resource "images"');
});

it("keeps secret values out of messages, and all values out of the audit", async () => {
  await createNamespace("vault");
  await api.resource(SECRETS, "vault").create(secretWith("STORED", btoa("hunter1")));
  const audited: unknown[] = [];
  const record = (body: unknown): void => void audited.push(body);
  const audit: Caller["audit"] = (verb, { resource }) => {
    record(`${verb} ${resource.resource}`);
    return { requestBody: record, responseBody: record, completed() {}, failed() {} };
  };
  const options = {
    caller: { ...ADMIN, audit },
    variables: { PASSWORD: "hunter2" },
    files: { ".env": Buffer.from("TOKEN=hunter3") },
  };
  const { changes, warnings } = await plan("vault", web("environment: {A: $STORED, B: $PASSWORD, C: $TOKEN}"), options);
  expect(audited).toEqual(expect.arrayContaining(["patch deployments", "create images"]));
  const errors = [];
  for (const name of ["STORED", "PASSWORD", "TOKEN"])
    errors.push(errorFrom(await plan("vault", web(`scale: $${name}`), options).catch((thrown: unknown) => thrown)));
  expect(errors[1]!.message).toContain('invalid value "${PASSWORD}"');
  expect(JSON.stringify([audited, changes, warnings, errors, errors.map(String)])).not.toMatch(/hunter|aHVudGVy/);
});

it("plans for others while an image is pulled", async () => {
  const pulled = Promise.withResolvers<Inspection>();
  const reported = Promise.withResolvers<string>();
  pull.push(Promise.resolve({ status: "pending", message: "1 of 2 MiB" }), pulled.promise);
  const slow = plan("slow", web("", "slow"), { report: reported.resolve });
  expect(await reported.promise).toBe("slow: 1 of 2 MiB");
  await plan("quick", web());
  pulled.resolve(found("slow"));
  expect((await slow).changes).not.toEqual([]);
});

it("inspects three images at a time", async () => {
  let running = 0;
  let most = 0;
  const inspect = async (_: unknown, { image }: InspectRequest): Promise<Inspection> => {
    most = Math.max(most, ++running);
    await sleep(50);
    running--;
    return found(image);
  };
  const file = `services: {${["a", "b", "c", "d", "e"].map((name) => `${name}: {image: ${name}}`).join()}}`;
  const call = { caller: ADMIN, signal: new AbortController().signal, turn: () => undefined };
  const request = { namespace: "many", compose: { file, variables: {}, files: {}, profiles: [] }, dryRun: true };
  await planRequest({ pipeline, images: { ...images, inspect } }, call, request);
  expect(most).toBe(3);
});

it("is named in the error for a compose file that is sent as a manifest", async () => {
  await expect(readManifest(Buffer.from('{"services": {}}'), ADMIN.user)).rejects.toThrow("DeployService.Deploy");
});
