/** Goal: a revision is good only if it has run, the last request prevails, and no folder takes the data of another. */
import { randomBytes } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import type { ClientRequest } from "node:http";
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type Deployment,
  type KubeObject,
  NAMESPACES,
  NODES,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  PROJECTS,
  type Project,
  ROLLBACK_ON_ERRORS,
  SECRETS,
  SERVICES,
  type Secret,
  podSpecOf,
} from "@trireme/api";
import { pollUntil } from "@trireme/base";
import { projectStore } from "@trireme/client";
import type { ProjectVersion } from "@trireme/compose";
import { type InspectRequest, LOCAL_PATH_ROOT, STOPPED, WARM_UP_SECONDS, projectUser } from "@trireme/contracts";
import { releaseKeyOf } from "@trireme/health";
import {
  WATCH_MANAGER,
  encodeVersion,
  listMembers,
  listVersionSecrets,
  readFolders,
  readRecord,
  releaseProgress,
  secretWith,
  submitRelease,
  writeSpec,
  writeVersion,
} from "@trireme/release";
import { afterAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { planRequest } from "../../services/apiserver/src/compose/plan.ts";
import { ADMIN } from "../../services/apiserver/testing/fixture.ts";
import { RollbackController } from "../../services/controllers/src/cluster/health/rollback.ts";
import { Members } from "../../services/controllers/src/workloads/project/members.ts";
import { run, startCluster } from "./cluster.ts";

const { client, enter, pipeline, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => enter((name = `shop${++count}`)));

const store = () => projectStore(client, name);
const projects = () => client.resource<Project>(PROJECTS, name);
const secrets = () => client.resource<Secret>(SECRETS, name);
const deployments = () => client.resource<Deployment>(DEPLOYMENTS, name);
const claims = () => client.resource<KubeObject>(PERSISTENTVOLUMECLAIMS, name);
const createNamespace = () => client.resource<KubeObject>(NAMESPACES).create({ metadata: { name } });
const submit = (version: ProjectVersion) => submitRelease(store(), version, { requestID: "other" });

function up(images: Record<string, string>, flags = ""): Promise<string> {
  const services = Object.entries(images).map(([key, image]) => `${key}: {image: ${image}}`);
  writeFileSync("compose.yaml", `services: {${services.join()}}`);
  return run(`tri apply ${flags}`.trim());
}

/** Waits for the end of the latest release. Returns its phase, the outcomes and the images of the workloads. */
async function settled(): Promise<string> {
  const submitted = await projects().get(name);
  await expect.poll(async () => releaseProgress(submitted, await projects().get(name))).toBe("finished");
  const { phase, revisions = [] } = (await projects().get(name)).status!;
  const images = (await listMembers(client, name)).flatMap((object) => podSpecOf(object)?.containers[0]?.image ?? []);
  return [phase, revisions.map(({ outcome = "none" }) => outcome).join(" "), images.join(" ")].join("; ");
}

/** Returns the first revision, with another image in place of `v1`. */
async function versionWith(image: string): Promise<ProjectVersion> {
  const { revisions } = await readRecord(store(), expect.unreachable);
  return JSON.parse(JSON.stringify(revisions[0]!.version).replaceAll('"image":"v1"', `"image":"${image}"`));
}

describe("a release that fails requests", () => {
  /** Reconciles with caches in which the latest release of `project` has failed. Returns the warnings. */
  async function blame(project: Project, optIn = "true"): Promise<string[]> {
    const warnings: string[] = [];
    const caches = {
      projects: { get: () => project },
      healthReports: { get: () => ({ probation: { release: releaseKeyOf(project), alert: {} } }) },
      ingresses: { list: () => [{ metadata: { annotations: { [ROLLBACK_ON_ERRORS]: optIn } } }] },
    };
    const events = { warning: (_: unknown, reason: string, text: string) => warnings.push(`${reason}: ${text}`) };
    const controller = new RollbackController({ client, caches, events } as never);
    await controller.reconcile(name);
    if (warnings.length > 0) await controller.reconcile(name);
    expect(controller.refusalOf(name)).toBe(warnings[0]?.split("is not rolled back: ")[1]);
    return warnings;
  }

  it("is rolled back only with the key, and only once", async () => {
    await up({ web: "v1" });
    await up({ web: "v2" });
    const blamed = await projects().get(name);
    await blame(blamed, "false");
    expect(await settled()).toMatch(/; v2$/);
    await blame(blamed);
    expect(await settled()).toMatch(/^Succeeded;.*; v1$/);
    await expect(blame(blamed)).rejects.toThrow("was requested first");
    const returned = await projects().get(name);
    expect(returned.spec).toMatchObject({ rollbackTo: 1, onFailure: "RollBack", author: projectUser(name) });
    const revisions = returned.status!.revisions!.map((one) => ({ ...one, rollback: true }));
    expect(await blame({ ...returned, status: { revisions } })).toEqual([]);
    expect((await projects().get(name)).spec).toEqual(returned.spec);
  });

  it("stays if its rollback needs --force, with one warning", async () => {
    await up({ web: "v1, privileged: true" });
    await up({ web: "v2" });
    expect(await blame(await projects().get(name))).toEqual([
      expect.stringMatching(/^RollbackRefused: .* adds access/),
    ]);
    expect(await settled()).toBe("Succeeded; good good; v2");
  });
});

describe("after a good release", () => {
  beforeEach(() => up({ web: "v1" }));

  it("an equal request needs no dry run, and any other has one of its unchanged objects too", async () => {
    const paths: string[] = [];
    const record = (message: unknown): void => void paths.push((message as { request: ClientRequest }).request.path);
    subscribe("http.client.request.start", record);
    onTestFinished(() => void unsubscribe("http.client.request.start", record));
    const dryRuns = () => paths.filter((path) => path.includes(`/${name}/deployments/web?`) && path.includes("dryRun"));
    await run("tri plan");
    expect(dryRuns()).toEqual([]);
    writeFileSync("compose.yaml", "services: {web: {image: v1}, api: {image: v1}}");
    await run("tri plan");
    expect(dryRuns()).not.toEqual([]);
  });

  it("rolls back a bad version that a killed client has already stored", async () => {
    await writeVersion(store(), await versionWith("bad"));
    await expect(up({ web: "bad", added: "v1" })).rejects.toThrow("rolled back to revision 1");
    expect(await settled()).toBe("RolledBack; good failed good; v1");
  });

  it("does not credit a version with the old template that was put back", async () => {
    const { template } = (await deployments().get("web")).spec;
    await up({ web: "slow" }, "--detach");
    await deployments().patch("web", { type: "merge", body: { spec: { template } } });
    expect(await settled()).toBe("Interrupted; good none; v1");
    await up({ web: "slow" }, "--detach --timeout 1s");
    expect(await settled()).toBe("RolledBack; good failed good; v1");
  });

  it("does not credit a version whose service was stopped", async () => {
    await up({ web: "slow" }, "--detach");
    await run("tri stop web");
    expect(await settled()).toBe("Interrupted; good none; slow");
    await up({ web: "v3" });
    expect(await settled()).toBe("Succeeded; good none good; v3");
    expect(await run("tri rollback --detach")).toContain("to revision 1");
  });

  it("does not roll back over a later request", async () => {
    await up({ web: "v2", added: "slow" }, "--detach");
    await up({ web: "v3" });
    const pods = client.resource<KubeObject>(PODS, name);
    const [added] = (await pods.list()).items;
    const state = { waiting: { message: "exec format error" } };
    const body = { status: { containerStatuses: [{ name: "added", image: "slow", state }] } };
    await pods.patch(added!.metadata.name, { type: "merge", subresource: "status", body });
    await up({ web: "v3" });
    expect(await settled()).toBe("Succeeded; good none good; slow v3");
  });

  it("uses no Secret that was swapped, for a release or for a rollback", async () => {
    const bad = await versionWith("bad");
    const [own] = await listVersionSecrets(store());
    const forged = await encodeVersion(store(), await versionWith("forged"));
    await secrets().update({ ...own!, data: forged.secrets[0]!.data! });
    await projects().patch(name, { type: "merge", body: { spec: { requestID: "again" } } });
    expect(await settled()).toBe("Failed; good; v1");
    await submit(bad);
    expect(await settled()).toBe("Failed; good failed; bad");
    expect(JSON.stringify(await projects().get(name))).toContain("does not match its digest");
  });

  it("down ends a release that is under way", async () => {
    await up({ web: "v1", orphan: "slow" }, "--detach");
    writeFileSync("compose.yaml", "services: {web: {image: v1}}");
    await run("tri down -f .");
    expect((await projects().get(name)).status?.phase).toBe("Removed");
    expect(await settled()).toBe("Removed; good none; slow");
    expect(await listVersionSecrets(store())).toHaveLength(2);
  });

  it("down keeps the history of a project that is applied again meanwhile", async () => {
    const hold = (finalizers: string[]) =>
      deployments().patch("web", { type: "merge", body: { metadata: { finalizers } } });
    await hold(["example.com/hold"]);
    const down = run("tri down -f .").catch(String);
    await expect.poll(async () => (await deployments().get("web")).metadata.deletionTimestamp).toBeDefined();
    await submit(await versionWith("v2"));
    await hold([]);
    expect(await down).toContain("has superseded this one");
    expect(await listVersionSecrets(store())).toHaveLength(2);
  });
});

it("a release that changes only a strategy counts no service as changed", async () => {
  await up({ web: "v1" });
  const members = new Members(client, name, new AbortController().signal);
  const web = (await versionWith("v1")).objects.find(({ kind }) => kind === "Deployment") as Deployment;
  const resultOf = async (change: object) =>
    (await members.apply([{ ...web, spec: { ...web.spec, ...change } } as Deployment], { dryRun: true }))[0]!.result;
  expect(await resultOf({ strategy: { rollingUpdate: { maxSurge: 3, maxUnavailable: 0 } } })).toBe("unchanged");
  expect(await resultOf({ replicas: 3 })).toBe("changed");
});

it("a superseded request fails, gets no outcome, and deletes no service that the later one keeps", async () => {
  await up({ web: "v1", kept: "kept" });
  const { uid } = (await deployments().get("kept")).metadata;
  const first = up({ web: "slow" }, "--remove-orphans").catch(String);
  await expect.poll(async () => (await projects().get(name)).status?.phase).toBe("Verifying");
  await submit(await versionWith("v3"));
  expect(await first).toContain("has superseded this one");
  expect(await settled()).toBe("Succeeded; good none good; kept v3");
  expect((await deployments().get("kept")).metadata.uid).toBe(uid);
});

it("releases inline objects, and rolls them back", async () => {
  const release = async (image: string): Promise<string> => {
    const metadata = { labels: { app: "web" }, annotations: { [WARM_UP_SECONDS]: "0" } };
    const template = { metadata, spec: { containers: [{ name: "web", image }] } };
    const spec = { selector: { matchLabels: metadata.labels }, template };
    await writeSpec(store(), {
      objects: [{ apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec }],
    });
    return settled();
  };
  await createNamespace();
  expect([await release("v1"), await release("bad")]).toEqual([
    "Succeeded; good; v1",
    "RolledBack; good failed good; v1",
  ]);
});

it("releases a version of several Secrets, but none that leaves its project", async () => {
  const map = (key: string, namespace: string, bytes: number) => ({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: key, namespace },
    data: { text: randomBytes(bytes).toString("base64") },
  });
  const version = { name, objects: [map("a", name, 550_000), map("b", name, 550_000)], inactive: [] };
  await createNamespace();
  await submit(version);
  expect([await settled(), (await listVersionSecrets(store())).length]).toEqual(["Succeeded; good; ", 2]);
  expect(await client.resource(CONFIGMAPS, name).get("b")).toMatchObject(version.objects[1]!);
  await submit({ ...version, objects: [map("forged", "kube-system", 1)] });
  expect(await settled()).toBe("Failed; good; ");
});

it("the controller replaces no claim, and deletes no later object of the same name", async () => {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "data", namespace: name }, spec };
  const changed = { ...claim, spec: { ...spec, storageClassName: "fast" } };
  await createNamespace();
  await claims().create(claim);
  const members = new Members(client, name, new AbortController().signal);
  expect(await members.apply([changed], { dryRun: true })).toMatchObject([
    { result: "rejected", message: expect.stringContaining("immutable") },
  ]);
  await expect(members.delete({ ...claim, metadata: { name: "data", uid: "earlier" } })).rejects.toThrow(
    "Precondition",
  );
});

describe("another folder of the same name", () => {
  const file = (service: string, mounts = ""): string =>
    `services: {${service}: {image: db, volumes: [${mounts}]}}\nvolumes: {${mounts.startsWith("data:") ? "data: {}" : ""}}`;

  /** Runs commands in the first folder, and enters the second. Returns the first. */
  async function setUp(first: string, second: string, ...commands: string[]): Promise<string> {
    const folder = process.cwd();
    writeFileSync("compose.yaml", first);
    for (const command of ["tri apply --detach", ...commands]) await run(command);
    enter(`${name}-b`);
    enter(`${name}-b/${name}`);
    writeFileSync("compose.yaml", second);
    return folder;
  }

  it.each([
    ["a service", file("db"), file("db"), []],
    ["a volume", file("db", "data:/data"), file("wiki", "data:/data"), []],
    ["a volume after down", file("db", "data:/data"), file("wiki", "data:/data"), ["tri down -f ."]],
    ["an anonymous volume after down", file("db", "/data"), file("db"), ["tri down -f ."]],
  ])("neither takes nor deletes %s", async (_, first, second, commands) => {
    const folder = await setUp(first, second, ...commands);
    for (const command of ["tri down -f . --volumes", "tri apply --detach"])
      await expect(run(command)).rejects.toThrow(`from the folder ${folder}`);
  });

  it("takes over with the advised -p, or once the other folder is gone", async () => {
    const first = await setUp(file("db"), file("db"));
    const [flag] = /-p \w+/.exec(await run("tri apply").catch(String))!;
    await run(`tri apply --detach ${flag}`);
    await expect(run(`tri apply --detach -f ${first}`)).rejects.toThrow(`from the folder ${process.cwd()}`);
    const second = process.cwd();
    enter(`${name}-c`);
    rmSync(second, { recursive: true });
    await run(`tri apply --detach -f ${first}`);
  });
});

it("exports the secrets of a project to a private file, even if the file exists", async () => {
  writeFileSync("release.yaml", "", { mode: 0o644 });
  await up({ web: "v1" }, "--export release.yaml");
  expect(statSync("release.yaml").mode & 0o777).toBe(0o600);
});

it("returns to a revision that ran after its verdict was due, also with scaled services", async () => {
  writeFileSync("compose.yaml", "services: {web: {image: v1, scale: 1}, idle: {image: v1, scale: 0}}");
  await run("tri apply");
  await run("tri scale web=2");
  await run("tri rollout status web");
  const { outcome: _outcome, ...unproven } = (await projects().get(name)).status!.revisions![0]!;
  await projects().patch(name, { type: "merge", subresource: "status", body: { status: { revisions: [unproven] } } });
  await expect(up({ web: "bad" })).rejects.toThrow("rolled back to revision 1");
});

it("fails with --detach if the controller cannot apply an object", async () => {
  await createNamespace();
  // Each dry run passes, since none takes the address.
  const services = ["a", "b"].map((key) => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: key, namespace: name },
    spec: { clusterIP: "10.96.0.99", ports: [{ port: 80 }] },
  }));
  await submit({ name, objects: services, inactive: [] });
  await settled();
  await client.resource(SERVICES, name).delete("a");
  await expect(run(`tri rollback ${name} --to-revision 1 --detach`)).rejects.toThrow(
    "the rollback to revision 1 has failed",
  );
});

it("a release starts a stopped service, and removes the additions of watch", async () => {
  await up({ web: "v1" });
  await run("tri stop web");
  const body = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web", labels: { synced: "yes" } } };
  await deployments().patch("web", { type: "apply", body, fieldManager: `${WATCH_MANAGER}web` });
  await up({ web: "v1" });
  const { labels, annotations = {} } = (await deployments().get("web")).metadata;
  expect([labels?.["synced"], annotations[STOPPED]]).toEqual([undefined, undefined]);
});

it("a workload that the controller deletes outlasts its pods", async () => {
  await up({ web: "v1" });
  const pods = client.resource<KubeObject>(PODS, name);
  const [pod] = (await pods.list()).items;
  await pods.patch(pod!.metadata.name, { type: "merge", body: { metadata: { finalizers: ["example.com/hold"] } } });
  await new Members(client, name, new AbortController().signal).delete(await deployments().get("web"));
  expect((await deployments().get("web")).metadata.deletionTimestamp).toBeDefined();
});

it("removes only the pinned images that no revision uses, also after --detach", async () => {
  await up({ web: "v1" });
  // An agent would have pinned them.
  const pins = ["v0", "v1", "v2"].map((pin) => ({ name: pin, digest: "" }));
  const list = vi.spyOn(Members.prototype, "pins").mockResolvedValue(pins);
  const remove = vi.spyOn(Members.prototype, "changePin").mockResolvedValue();
  onTestFinished(() => [list, remove].forEach((spy) => spy.mockRestore()));
  await up({ web: "v2" }, "--detach");
  await settled();
  expect(remove.mock.calls).toEqual([[{ name: "v0", to: "unused" }]]);
});

it("a folder stays writable for the rollback of a release that mounts it read-only", async () => {
  const mount = (image: string, mode: string) => up({ web: `${image}, volumes: ["./data:/data:${mode}"]` });
  const mode = async () => (await readFolders(client, name))?.[0]?.readOnly;
  mkdirSync("data");
  await mount("v1", "rw");
  await expect(mount("bad", "ro")).rejects.toThrow("was rolled back");
  expect(await mode()).toBe(false);
  await up({ web: 'v1, volumes: ["./data:/data:ro"]' }, "--detach");
  await settled();
  expect(await mode()).toBe(true);
});

it("status names a release that has failed and is still in place", async () => {
  await expect(up({ web: "bad" })).rejects.toThrow("the release stays in place");
  const status = () => run("tri status");
  await expect.poll(status, { timeout: 10_000 }).toContain(`the last release of ${name} failed at`);
});

function planSent(file: string, files: Record<string, Buffer>) {
  const images = {
    list: async () => ({ images: [], architectures: [] }),
    inspect: async (_: unknown, { image }: InspectRequest) =>
      ({ status: "found", image: { reference: image, architectures: [], config: {} } }) as const,
  };
  const call = { caller: ADMIN, signal: new AbortController().signal, turn: () => undefined };
  const compose = { file, files, variables: {}, profiles: [] };
  return planRequest({ pipeline, images }, call, { namespace: name, compose, dryRun: false });
}

it("refuses a sent file that differs from the folder that the service mounts", async () => {
  const file = "services: { web: { image: web, volumes: [./conf:/etc/web:ro] } }";
  mkdirSync("conf");
  writeFileSync("conf/a.conf", "1");
  writeFileSync("compose.yaml", file);
  await run("tri apply");
  await planSent(file, { "conf/a.conf": Buffer.from("1") });
  await expect(planSent(file, { "conf/a.conf": Buffer.from("2") })).rejects.toThrow("./conf differs from the folder");
}, 60_000);

it("gives a sent compose file the release that it has from another machine, in turns", async () => {
  const nodes = client.resource<KubeObject>(NODES);
  const setRoot = (root: unknown) =>
    nodes.patch("node1", { type: "merge", body: { metadata: { annotations: { [LOCAL_PATH_ROOT]: root } } } });
  const root = (await nodes.get("node1")).metadata.annotations![LOCAL_PATH_ROOT];
  await setRoot(null);
  onTestFinished(async () => void (await setRoot(root)));
  const file = `services:
  web:
    image: web
    env_file: web.env
    environment: { TOKEN: $TOKEN, COLOUR: $COLOUR }
    secrets: [key]
    volumes: [data:/data, ./conf:/etc/web:ro]
secrets: { key: { file: key } }
volumes: { data: {} }`;
  const texts = { "compose.yaml": file, ".env": "COLOUR=a", "web.env": "A=1", key: "1", "conf/a.pem": "2" };
  mkdirSync("conf");
  for (const [path, text] of Object.entries(texts)) writeFileSync(path, text, { mode: 0o644 });
  const files = Object.fromEntries(Object.entries(texts).map(([path, text]) => [path, Buffer.from(text)]));
  const deploy = async (): Promise<string[]> => {
    const plan = await planSent(file, files);
    const submitted = await plan.submit({});
    const isOver = async () => releaseProgress(submitted, await projects().get(name)) === "finished";
    expect(await pollUntil(isOver, { intervalMs: 20, timeoutMs: 30_000 })).toBe(true);
    return plan.changes;
  };
  await createNamespace();
  await secrets().create(secretWith("TOKEN", btoa("stored")));
  await deploy();
  const first = await projects().get(name);
  expect(await run("tri apply")).toContain(`project ${name} unchanged`);
  const { origins } = (await projects().get(name)).spec;
  expect(await deploy()).toEqual([]);
  const { spec, status } = await projects().get(name);
  expect(spec).toMatchObject({ source: first.spec.source, origins });
  expect([status?.phase, status?.revisions?.length]).toEqual(["Succeeded", 1]);
}, 60_000);
