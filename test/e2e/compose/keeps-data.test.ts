/**
 * Goal: no command deletes or overwrites the data of a project unless its option requests that. Method: a service
 * writes a file to a volume, and reads it after each command.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { stringify } from "yaml";
import { type Any, CLUSTER, ROOT, ensureCluster, freshNamespace, getJson, leaveNamespace } from "../cluster.ts";
import { eventually, run } from "../process.ts";

const NS = "keeps-data";
const SERVICE = { image: "trireme.local/hello:1", stop_grace_period: "0s" };
const work = mkdtempSync(join(tmpdir(), "trireme-keeps-data-"));

/** Runs `tri` in the project's folder, and returns its output. */
async function exitsWith(expected: number, ...args: string[]): Promise<string> {
  const options = { cwd: work, env: { TRIREME_CLUSTER: CLUSTER }, timeoutMs: 170_000 };
  const { code, stdout, stderr } = await run(join(ROOT, "tri"), args, options);
  expect(code, `tri ${args.join(" ")}: ${stdout}${stderr}`).toBe(expected);
  return stdout + stderr;
}

function apply(project: object): Promise<string> {
  writeFileSync(join(work, "compose.yaml"), stringify({ name: NS, ...project }));
  return exitsWith(0, "apply", "--remove-orphans");
}

function release(version: string): Promise<string> {
  const db = { ...SERVICE, environment: { VERSION: version }, volumes: ["data:/data"] };
  return apply({ services: { db }, volumes: { data: {} } });
}

const shell = (script: string): Promise<string> => exitsWith(0, "exec", "-T", "db", "sh", "-ec", script);
const read = (): Promise<string> => shell("echo $VERSION $(cat /data/rows)");

async function liveNames(resource: string): Promise<string[]> {
  const { items } = await getJson(resource, "-n", NS);
  return items.flatMap(({ metadata }: Any) => (metadata.deletionTimestamp === undefined ? [metadata.name] : []));
}

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  await release("v1");
  await shell("echo original > /data/rows");
});

afterAll(async () => {
  await leaveNamespace(NS);
  rmSync(work, { recursive: true });
});

it("a new release has the data of the previous one", async () => {
  await release("v2");
  expect(await read()).toContain("v2 original\n");
});

it("an apply without the service and its volume keeps the claim", async () => {
  await apply({ services: { web: SERVICE } });
  expect(await liveNames("deployments,statefulsets")).toEqual(["web"]);
  expect(await liveNames("pvc")).toEqual(["data"]);
});

it("down keeps the claim", async () => {
  await exitsWith(0, "down", "-f", "compose.yaml");
  expect(await liveNames("deployments,statefulsets")).toEqual([]);
  expect(await liveNames("pvc")).toEqual(["data"]);
});

it("an import without --replace fails", async () => {
  await eventually("no pod uses the volume", async () => expect((await getJson("pods", "-n", NS)).items).toEqual([]));
  mkdirSync(join(work, "other"));
  writeFileSync(join(work, "other/rows"), "imported");
  expect(await exitsWith(1, "volume", "import", "data", "other")).toMatch(/is not empty[^]*--replace/);
});

it("the service has its data after all of these", async () => {
  await release("v3");
  expect(await read()).toContain("v3 original\n");
});

it("down --volumes deletes the claim", async () => {
  await exitsWith(0, "down", "-f", "compose.yaml", "--volumes");
  expect(await liveNames("pvc")).toEqual([]);
});
