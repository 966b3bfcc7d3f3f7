/** Goal: no second project writes the folder of a database or of a project, and each advised way on works. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { type KubeObject, NAMESPACES, PERSISTENTVOLUMES, type PersistentVolume, STATEFULSETS } from "@trireme/api";
import { EXCLUSIVE_FOLDER, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { createVolumes } from "@trireme/release";
import { afterAll, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

let count = 0;
let first: string;
let second: string;
/** A folder outside of those of the projects. */
let outside: string;
beforeEach(() => {
  first = `shop${++count}`;
  second = `staging${count}`;
  enter(first);
  outside = resolve(`../outside${count}`);
  mkdirSync(outside);
});

const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
const volumesOf = async (project: string) =>
  (await volumes.list()).items.filter(
    ({ metadata, spec }) => spec.claimRef?.namespace === project && !metadata.deletionTimestamp,
  );
const pathsOf = async (project: string) => (await volumesOf(project)).map(({ spec }) => spec.hostPath?.path);

function apply(project: string, image: string, mounts: string, flags = ""): Promise<string> {
  writeFileSync("compose.yaml", JSON.stringify({ services: { app: { image, volumes: mounts.split(" ") } } }));
  return run(`tri apply --detach -p ${project} ${flags}`.trim());
}

async function deployFirst(image: string, mounts: string): Promise<void> {
  await apply(first, image, mounts, "--wait");
  await expect.poll(async () => (await volumesOf(first)).every(({ status }) => status?.phase === "Bound")).toBe(true);
}

async function annotate(project: string, annotations: object): Promise<void> {
  for (const { metadata } of await volumesOf(project))
    await volumes.patch(metadata.name, { type: "merge", body: { metadata: { annotations } } });
}

const phaseOf = async (project: string) => (await volumesOf(project))[0]?.status?.phase;

async function workloadsOf(project: string): Promise<string[]> {
  return (await run(`tri get deployments,statefulsets -o name -n ${project}`)).match(/^\S+\/\S+$/gm) ?? [];
}

/** The first half of a handover. */
async function giveUp(project: string): Promise<void> {
  await expect.poll(() => phaseOf(project)).toBe("Bound");
  const [volume] = await volumesOf(project);
  await run(`tri down -p ${project}`);
  await run(`tri delete pvc ${volume!.spec.claimRef!.name} -n ${project}`);
  await expect.poll(() => phaseOf(project)).toBe("Released");
}

async function lastChanges(project: string, length: number): Promise<string[]> {
  const rows = (await run(`tri history -n ${project}`)).trim().split("\n");
  return rows.slice(-length).map((row) => row.trim().split(" ")[0]!);
}

const refusal = (): string => `the project ${first} writes`;

it("refuses a folder of the project, its parents, its parts and links to it, also in a plan", async () => {
  mkdirSync("data/files", { recursive: true });
  await deployFirst("web", "./data/files:/files");
  symlinkSync(resolve("data"), `${outside}/link`);
  enter(second);
  const data = `../${first}/data`;
  for (const path of [`${data}/files`, data, `${data}/files/part`, `${outside}/link/files`])
    await expect(apply(second, "web", `${path}:/files`)).rejects.toThrow(refusal());
  await expect(run(`tri plan -p ${second}`)).rejects.toThrow(refusal());
  await expect(client.resource<KubeObject>(NAMESPACES).get(second)).rejects.toThrow("not found");
  await apply(second, "web", `${data}/files-2:/files`);
});

it("keeps the folder of a database for a project that is down, until the advised commands release it", async () => {
  await deployFirst("postgres", `${outside}:/data`);
  await run(`tri down -p ${first}`);
  const error = await apply(second, "web", `${outside}:/data`).catch(String);
  expect(error).toContain(refusal());
  const [, down, remove] = /`(tri down [^`]+)` and `(tri delete volume [^`]+)`/.exec(error)!;
  await run(down!);
  await run(remove!);
  await expect.poll(() => phaseOf(first)).toBe("Released");
  await apply(second, "postgres", `${outside}:/data`);
  await expect(apply(first, "postgres", `${outside}:/data`)).rejects.toThrow(`the project ${second} writes`);
});

it.each(["./data", "."])("advises a variable that gives staging a folder in place of %s", async (path) => {
  await deployFirst("postgres", `${path}:/data`);
  const error = await apply(second, "postgres", `${path}:/data`).catch(String);
  const [, source, setting] = /write `(\S+)` in the compose file, and `(\S+)`/.exec(error)!;
  writeFileSync("staging.env", setting!);
  await apply(second, "postgres", `${source}:/data`, "--env-file staging.env");
  await apply(first, "postgres", `${source}:/data`);
  expect([await pathsOf(first), await pathsOf(second)]).toEqual([[resolve(path)], [`${resolve(path)}-${second}`]]);
});

it("allows readers, configuration files, sockets and other folders, but no later writer or database", async () => {
  writeFileSync("app.conf", "a=1");
  const shared = `./app.conf:/etc/app.conf ${outside}/sockets:/var/run/postgresql`;
  await deployFirst("postgres", `./data:/data ${shared}`);
  await apply(second, "postgres", `./data:/data:ro ${shared}`);
  await expect(apply(second, "postgres", `./data:/data ${shared}`)).rejects.toThrow(refusal());

  const media = `${outside}/media:/media`;
  await apply(`${first}-a`, "web", media);
  await apply(`${first}-b`, "web", media);
  await expect(apply(`${first}-b`, "postgres", media)).rejects.toThrow(`the project ${first}-a writes`);
});

it("protects the folders of 0.5.0 from a client of any version", async () => {
  await deployFirst("postgres", `${outside}:/data`);
  await annotate(first, { [EXCLUSIVE_FOLDER]: null });
  await expect(apply(second, "web", `${outside}:/data`)).rejects.toThrow(refusal());
  const [{ spec }] = (await volumesOf(first)) as [PersistentVolume];
  const volume = { metadata: { name: second }, spec: { ...spec, claimRef: { namespace: second, name: "data" } } };
  await expect(volumes.create(volume)).rejects.toThrow(refusal());
});

it("only warns two projects that share one already, until one of them is down", async () => {
  const mount = `${outside}:/data`;
  await deployFirst("web", mount);
  await apply(second, "web", mount, "--wait");
  // As in 0.5.0, both run a database, and neither volume has a mark.
  const body = { spec: { template: { spec: { containers: [{ name: "app", image: "postgres" }] } } } };
  for (const project of [first, second])
    await client.resource(STATEFULSETS, project).patch("app", { type: "strategic", body });
  expect(await apply(second, "postgres:2", mount, "--wait")).toContain(`warning: ${refusal()}`);
  await run(`tri down -p ${second}`);
  await expect(apply(second, "postgres:2", mount)).rejects.toThrow(refusal());
  await expect(run(`tri undo --yes -n ${second}`)).rejects.toThrow(refusal());
  expect(await workloadsOf(second)).toEqual([]);
});

it("undoes a handover only once the folder has been handed back", async () => {
  await deployFirst("postgres", "./data:/data");
  await giveUp(first);
  const [down, deletion] = await lastChanges(first, 2);
  await apply(second, "postgres", "./data:/data", "--wait");
  for (const id of [deletion, down])
    await expect(run(`tri undo --yes ${id}`)).rejects.toThrow(`the project ${second} writes`);
  expect(await workloadsOf(first)).toEqual([]);

  await giveUp(second);
  for (const id of [deletion, down]) await run(`tri undo --yes ${id}`);
  await expect.poll(() => phaseOf(first)).toBe("Bound");
  expect(await workloadsOf(first)).toHaveLength(1);
});

it("lets a former owner share a folder on which it no longer runs a database", async () => {
  await deployFirst("postgres", `${outside}:/data`);
  await giveUp(first);
  await apply(second, "web", `${outside}:/data`, "--wait");
  await deployFirst("web", `${outside}:/data`);
});

it("refuses a folder of its own that a container of another project writes under Docker", async () => {
  const container = {
    Name: "/production-db-1",
    State: { Running: true },
    HostConfig: { RestartPolicy: {} },
    NetworkSettings: {},
    Config: { Labels: { "com.docker.compose.project": "production" } },
    Mounts: [resolve("data"), outside].map((Source) => ({ Type: "bind", Source, Destination: Source, RW: true })),
  };
  const docker = `${process.env["PATH"]}/docker`;
  const script = `#!/bin/sh\ncase $1 in ps) echo id ;; container) echo '${JSON.stringify([container])}' ;; esac\n`;
  writeFileSync(docker, script, { mode: 0o755 });
  vi.stubEnv("DOCKER_HOST", undefined);
  onTestFinished(() => rmSync(docker));
  await expect(apply(second, "web", "./data:/data")).rejects.toThrow("the Docker container production-db-1 writes");
  await apply(second, "web", `./data:/data:ro ${outside}:/media`);
});

it("gives a folder to at most one of two projects whose plans have both passed", async () => {
  const take = (name: string) => {
    const claim = { kind: "PersistentVolumeClaim", metadata: { name: "data" }, spec: {} };
    Object.assign(claim.metadata, { annotations: { [VOLUME_ANNOTATIONS.source]: "folder:./data" } });
    const resources = { requests: { storage: "1Gi" } };
    claim.spec = { volumeName: `${name}.data`, accessModes: ["ReadWriteOnce"], resources };
    const folder = { path: outside, node: "node1", isNew: true };
    const conversion = { name, objects: [claim], volumes: [{ claim: "data", folder, isReadOnly: false }] };
    return createVolumes(client, { version: conversion, conversion } as never, vi.fn(), vi.fn());
  };
  const results = await Promise.allSettled([take(first), take(second)]);
  const winners = results.filter(({ status }) => status === "fulfilled");
  expect(winners.length).toBeLessThan(2);
  expect([...(await pathsOf(first)), ...(await pathsOf(second))]).toHaveLength(winners.length);
});
