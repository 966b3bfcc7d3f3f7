import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import type * as api from "@trireme/api";
import type * as client from "@trireme/grpc-client";
import { runProgram } from "@trireme/system";
import { expect, expectTypeOf, it, onTestFinished } from "vitest";
import { ROOT } from "./checkout.ts";
import { buildLibrary } from "./npm.ts";

// The test kit contains the client. test/machines/npm.test.ts installs both.
it("builds the test kit without a dependency on an unpublished package", async () => {
  const { manifest, files } = await buildLibrary("testcontainers");
  const built = files.filter(({ path }) => path.startsWith("dist/")).map(({ content }) => Buffer.from(content));
  expect(built.join("").match(/(?:from |import\(|require\()"@trireme\/.*/g)).toBeNull();
  expect(manifest).toHaveProperty("peerDependencies", { testcontainers: expect.any(String) });
});

/** Loads the dependencies, and then prints the globals, their members and their methods that the library changes. */
const PRINT_PATCHES = `
  function snapshot() {
    const owners = Object.getOwnPropertyNames(globalThis).flatMap((name) => [
      [name, globalThis[name]],
      [name + ".prototype", globalThis[name]?.prototype],
    ]);
    const members = new Map();
    for (const [name, owner] of owners) {
      for (const key of Reflect.ownKeys(Object(owner))) {
        const { get, value } = Object.getOwnPropertyDescriptor(owner, key);
        members.set(name + "." + String(key), get ?? value);
      }
    }
    return members;
  }
  for (const name of process.argv.slice(2)) await import(name);
  const before = snapshot();
  await import("./index.js");
  await import("./index.cjs");
  for (const [name, value] of snapshot()) if (!Object.is(value, before.get(name))) console.log(name);
`;

it.each([
  ["grpc-client", "@grpc/grpc-js"],
  ["testcontainers", "testcontainers"],
])("builds %s so that it patches no global", async (name, dependency) => {
  const cwd = mkdtempSync(`${tmpdir()}/library-`);
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const { files } = await buildLibrary(name);
  for (const { path, content } of files) writeFileSync(`${cwd}/${path.replace("dist/", "")}`, content);
  symlinkSync(`${ROOT}/node_modules`, `${cwd}/node_modules`);
  writeFileSync(`${cwd}/main.mjs`, PRINT_PATCHES);
  expect(await runProgram([process.execPath, "main.mjs", dependency], { cwd })).toBe("");
});

it("has kinds with the types of libs/api", () => {
  type Theirs = [api.Pod, api.Deployment, api.CronJob, api.Node, api.Service, api.Project];
  type Ours = [client.Pod, client.Deployment, client.CronJob, client.Node, client.Service, client.Project];
  expectTypeOf<Theirs>().toExtend<Ours>();
  expectTypeOf<Ours>().toExtend<Theirs>();
});
