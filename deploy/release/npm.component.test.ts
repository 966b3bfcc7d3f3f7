import type * as api from "@trireme/api";
import type * as client from "@trireme/grpc-client";
import { expect, expectTypeOf, it } from "vitest";
import { buildLibrary } from "./npm.ts";

// The test kit contains the client. test/machines/npm.test.ts installs both.
it("builds the test kit without a dependency on an unpublished package", async () => {
  const { manifest, files } = await buildLibrary("testcontainers");
  const built = files.filter(({ path }) => path.startsWith("dist/")).map(({ content }) => Buffer.from(content));
  expect(built.join("").match(/(?:from |import\(|require\()"@trireme\/.*/g)).toBeNull();
  expect(manifest).toHaveProperty("peerDependencies", { testcontainers: expect.any(String) });
});

it("has kinds with the types of libs/api", () => {
  type Theirs = [api.Pod, api.Deployment, api.CronJob, api.Node, api.Service, api.Project];
  type Ours = [client.Pod, client.Deployment, client.CronJob, client.Node, client.Service, client.Project];
  expectTypeOf<Theirs>().toExtend<Ours>();
  expectTypeOf<Ours>().toExtend<Theirs>();
});
