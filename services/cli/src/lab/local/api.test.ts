import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { statusOf } from "@trireme/api";
import { type ErrorReason, TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { expect, it, onTestFinished } from "vitest";
import { problemsOf } from "../../shared/errors/classify.ts";
import { localClusterAt, tryGet } from "./api.ts";
import { STATE_ROOT } from "./state.ts";

function rejecting(reason?: ErrorReason): ApiClient {
  const body = Buffer.from(JSON.stringify(statusOf(new TriremeError("Unauthorized", "rejected", { reason }))));
  return { raw: () => ({ status: 401, body }) } as unknown as ApiClient;
}

it("does not take a revoked certificate for a cluster that is starting, and advises a new one", async () => {
  const revoked = rejecting("CredentialRevoked");
  const [problem] = problemsOf(await tryGet(revoked, "/readyz").catch((thrown: unknown) => thrown));
  expect(problem).toMatchObject({
    id: "unauthorized",
    fix: expect.stringContaining("`tri cluster kubeconfig --renew`"),
  });
  expect(await tryGet(rejecting(), "/readyz")).toBeUndefined();
});

it("reaches a cluster although the host file of another is damaged", () => {
  expect(STATE_ROOT).toContain(tmpdir());
  for (const [index, name] of ["damaged", "sound"].entries()) {
    const shape = { name, index: index + 1, servers: 1, nodes: 0, httpsPort: 7000 + index, grpcPort: 8000 + index };
    mkdirSync(`${STATE_ROOT}/${name}/hosts/server1`, { recursive: true });
    onTestFinished(() => rmSync(`${STATE_ROOT}/${name}`, { recursive: true }));
    writeFileSync(`${STATE_ROOT}/${name}/cluster.json`, JSON.stringify(shape));
  }
  writeFileSync(`${STATE_ROOT}/damaged/hosts/server1/host.json`, "");
  expect(localClusterAt("127.0.0.1:7001")?.name).toBe("sound");
  expect(localClusterAt("127.0.0.1:7002")).toBeUndefined();
  expect(() => localClusterAt("127.0.0.1:7000")).toThrow("host.json is not valid JSON");
});
