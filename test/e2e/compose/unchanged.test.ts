/**
 * Goal: an apply without a change requests no release, and still repairs drift. Method: counts the requests of the
 * command, and applies the same file after each kind of drift.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ensureCluster, getJson, kubectl, leaveNamespace, tri, triOk } from "../cluster.ts";

const NAME = "unchanged";
const FOLDER = mkdtempSync(join(tmpdir(), "trireme-unchanged-"));
const env = { NODE_OPTIONS: `--import=${join(import.meta.dirname, "log-requests.ts")}` };

const service = (keys: object): object => ({
  image: BUSYBOX_IMAGE,
  command: ["sleep", "3600"],
  restart: "always",
  stop_grace_period: "0s",
  healthcheck: { test: ["CMD", "true"], interval: "1s" },
  ...keys,
});
const FILE = {
  services: {
    db: service({ volumes: ["data:/data"] }),
    web: service({ environment: { MODE: "file" }, volumes: ["./app.conf:/app.conf:ro"], secrets: ["key"] }),
  },
  volumes: { data: {} },
  secrets: { key: { file: "key" } },
};

/** Applies the project, and returns the requests of the command. */
async function apply(): Promise<string[]> {
  const { code, stdout, stderr } = await tri(["apply", "-p", NAME, "-f", FOLDER], { env, timeoutMs: 200_000 });
  expect(code, stdout + stderr).toBe(0);
  return stderr.match(/(?<=^request: ).*/gm) ?? [];
}

const generation = async (): Promise<number> => (await getJson("project", NAME, "-n", NAME)).metadata.generation;

beforeAll(async () => {
  await ensureCluster();
  for (const [name, text] of Object.entries({ "compose.yaml": JSON.stringify(FILE), "app.conf": "1", key: "1" }))
    writeFileSync(join(FOLDER, name), text);
  await apply();
}, 400_000);

afterAll(async () => {
  await leaveNamespace(NAME);
  rmSync(FOLDER, { recursive: true });
});

it("sends no dry run and requests no release", async () => {
  const before = await generation();
  const requests = await apply();
  expect(requests.filter((line) => /^(?:PATCH|PUT) /.test(line))).toEqual([]);
  // Twelve of them list the kinds of a project's objects.
  expect(requests.length, requests.join("\n")).toBeGreaterThan(12);
  expect(requests.length, requests.join("\n")).toBeLessThanOrEqual(55);
  expect(await generation()).toBe(before);
});

it("repairs an edited and a deleted object", async () => {
  const policy = ["networkpolicy", "web", "-n", NAME];
  const readSpec = (): Promise<string> => kubectl("get", ...policy, "-o", "jsonpath={.spec}");
  const spec = await readSpec();
  await kubectl("patch", ...policy, "--type=merge", "-p", '{"spec":{"ingress":[{}]}}');
  await apply();
  expect(await readSpec()).toBe(spec);
  await kubectl("delete", "service", "db", "-n", NAME);
  await apply();
  await getJson("service", "db", "-n", NAME);
}, 120_000);

it("starts a stopped service", async () => {
  await triOk("stop", "web", "-n", NAME);
  await apply();
  expect((await getJson("deployment", "web", "-n", NAME)).status.readyReplicas).toBe(1);
}, 120_000);

it.each(["app.conf", "key"])(
  "releases a change of the file %s",
  async (file) => {
    const before = await generation();
    writeFileSync(join(FOLDER, file), "2");
    await apply();
    expect(await generation()).toBe(before + 1);
  },
  120_000,
);
