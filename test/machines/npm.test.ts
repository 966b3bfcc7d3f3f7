/**
 * Goal: each npm file of a release works alone, for a user who has only Node and the npm registry. Method: install it
 * in an empty folder, compile and run a user's programs, and lint the file with the tools of package authors.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VERSION } from "@trireme/base";
import { startControlPlane } from "@trireme/testcontainers";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";

const dir = mkdtempSync(join(tmpdir(), "npm-"));
const fileOf = (name: string): string => join(dir, `${name}-${VERSION}.tgz`);
const CLIENT = fileOf("trireme-grpc-client");
const KIT = fileOf("trireme-testcontainers");

beforeAll(() => must(process.execPath, [join(ROOT, "deploy/release/build.ts"), dir, VERSION], { timeoutMs: 600_000 }));
afterAll(() => rmSync(dir, { recursive: true }));

/** Installs packages in a new folder with `files`, and returns a function that runs a program there. */
async function install(packages: readonly string[], files: Readonly<Record<string, string>> = {}) {
  const cwd = mkdtempSync(join(dir, "user-"));
  for (const [name, text] of Object.entries({ "package.json": '{"type":"module"}', ...files })) {
    writeFileSync(join(cwd, name), text);
  }
  const exec = ([command, ...args]: readonly string[], env = {}) =>
    must(command!, args, { cwd, env, timeoutMs: 600_000 });
  await exec(["npm", "install", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund", ...packages]);
  return exec;
}

/** Compiles `files` in both resolutions, together with the declarations of all packages that they use. */
async function compile(exec: Awaited<ReturnType<typeof install>>, files: readonly string[]): Promise<void> {
  const strict = ["--strict", "--exactOptionalPropertyTypes", "--skipLibCheck", "false", "--lib", "es2024", "--noEmit"];
  for (const [module, resolution] of Object.entries({ nodenext: "nodenext", preserve: "bundler" })) {
    const tsc = join(ROOT, "node_modules/.bin/tsc");
    await exec([tsc, ...strict, "--module", module, "--moduleResolution", resolution, ...files]);
  }
}

const USES_CLIENT = `
import assert from "node:assert/strict";
import { CONFIGMAPS, type ConfigMap, DEPLOYMENTS, type Deployment } from "@trireme/grpc-client";
import { RolloutError, StatusError, connect } from "@trireme/grpc-client";

await using client = connect();
const map = (name: string): ConfigMap =>
  ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, labels: { a: "" } } });
const maps = client.resource(CONFIGMAPS, client.namespace);

const rejected = await client.apply([map("a"), map("B")]).catch((error: unknown) => error);
assert(rejected instanceof StatusError);
assert.deepEqual([rejected.objects.map(({ name, code }) => [name, code]), rejected.written], [[["B", "Invalid"]], []]);
assert.notEqual((await client.apply(map("a"), { dryRun: true }))[0]?.diff.length, 0);
assert.deepEqual((await client.apply([map("a"), map("b")])).map(({ outcome }) => outcome), ["created", "created"]);

const { items, resourceVersion } = await maps.list({ labelSelector: "a", pageSize: 1 });
assert.equal(items.length, 2);
// @ts-expect-error The kinds have types.
items[0]?.spec;
const { requestId } = await client.deploy({ manifest: map("c") });
assert.equal((await client.deploy({ requestId })).requestId, requestId);
assert.equal((await maps.watch({ labelSelector: "a", resourceVersion }).next()).value?.object.metadata.name, "c");

// Without nodes, no pod starts.
const template = { metadata: { labels: { a: "b" } }, spec: { containers: [{ name: "web", image: "web" }] } };
const spec = { selector: { matchLabels: { a: "b" } }, template };
const manifest: Deployment = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec };
await assert.rejects(client.deploy({ manifest, timeoutSeconds: 3 }), RolloutError);
await assert.rejects(client.wait(DEPLOYMENTS, "web", { timeoutSeconds: 1 }), RolloutError);
assert.equal((await client.why(DEPLOYMENTS, "web")).healthy, false);
await client.resource(DEPLOYMENTS, "default").scale("web", 0);
await client.wait(DEPLOYMENTS, "web");
`;

it("has a client that compiles and runs, as do the examples of its README", async () => {
  const readme = readFileSync(join(ROOT, "libs/grpc-client/README.md"), "utf8");
  const examples = [...readme.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, text], at) => [`readme-${at}.ts`, text!]);
  const required = 'import client = require("@trireme/grpc-client"); client.connect().close();';
  const files = { "main.ts": USES_CLIENT, "required.cts": required, ...Object.fromEntries(examples) };
  const exec = await install([CLIENT], files);
  await compile(exec, Object.keys(files));
  await using plane = await startControlPlane();
  const env = { KUBECONFIG: plane.getKubeconfig() };
  await exec([process.execPath, "main.ts"], env);
  await exec([process.execPath, "--input-type=commonjs", "--eval", required.replace("import", "const")], env);
  await exec([join(ROOT, "node_modules/.bin/buf"), "build", "node_modules/@trireme/grpc-client/proto"]);
});

const USES_KIT = `
import assert from "node:assert/strict";
import { TriremeContainer, startControlPlane } from "@trireme/testcontainers";

new TriremeContainer().withServers(3).withNodes(2);
await using plane = await startControlPlane();
const [applied] = await plane.getClient().apply({ apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } });
assert.equal(applied?.outcome, "created");
`;

const USES_BOTH = `
import assert from "node:assert/strict";
import { type GrpcClient, PODS, StatusError } from "@trireme/grpc-client";
import { startControlPlane } from "@trireme/testcontainers";

await using plane = await startControlPlane();
const client: GrpcClient = plane.getClient();
await assert.rejects(client.resource(PODS, "default").get("none"), StatusError);
`;

it.each([
  ["alone", [KIT], USES_KIT],
  ["with the types and errors of the client", [KIT, CLIENT], USES_BOTH],
])("has a test kit that compiles and runs %s", async (_, packages, program) => {
  const exec = await install(packages, { "main.ts": program });
  await compile(exec, ["main.ts"]);
  await exec([process.execPath, "main.ts"]);
  const required = 'require("@trireme/testcontainers").startControlPlane().then((plane) => plane.stop())';
  await exec([process.execPath, "--input-type=commonjs", "--eval", required]);
});

it("has files in which publint and arethetypeswrong find nothing", async () => {
  const exec = await install(["publint@0.3.25", "@arethetypeswrong/cli@0.18.5"]);
  for (const file of [fileOf("trireme"), CLIENT, KIT]) {
    expect(await exec(["node_modules/.bin/publint", "--strict", file])).toContain("All good!");
    expect(await exec(["node_modules/.bin/attw", file])).toMatch(/No problems found|does not contain types/);
  }
});
