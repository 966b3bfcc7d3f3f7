import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { KubeObject } from "@trireme/api";
import { expect, it, onTestFinished, vi } from "vitest";
import type { DockerContainer } from "../volumes/docker.ts";
import { readOldSites } from "./old-sites.ts";

it.each([
  ["is slow", { status: 200, delayMs: 2500 }, undefined],
  ["has a server error", { status: 502, delayMs: 0 }, "gave the status 502"],
  ["is unreachable", undefined, "gave no response"],
])("a move checks a site that %s under Docker, or names it", { timeout: 30_000 }, async (_, response, reason) => {
  vi.stubEnv("DOCKER_HOST", "tcp://127.0.0.1:1");
  const server = createServer((request, out) => {
    if (response === undefined) request.destroy();
    else setTimeout(() => out.writeHead(response.status).end(), response.delayMs);
  });
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const spec = { type: "LoadBalancer", selector: { app: "web" }, ports: [{ port, targetPort: 80, protocol: "TCP" }] };
  const service = { apiVersion: "v1", kind: "Service", metadata: { name: "web" }, spec } as KubeObject;
  expect(await readOldSites([service], [{ ports: [port] } as unknown as DockerContainer])).toEqual({
    working: reason ? [] : [`localhost:${port}/`],
    unchecked: reason ? [expect.stringContaining(reason)] : [],
  });
});
