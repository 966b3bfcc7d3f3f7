import { once } from "node:events";
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { joinCluster } from "@trireme/machine";
import { createCa, createJoinToken, fingerprintOf, formatJoinToken, issue } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";

it("does not join a cluster that 0.4.0 created, and writes no file", async () => {
  const old = readFileSync(join(import.meta.dirname, "../../../testdata/release-0.4.0-ca.crt"), "utf8");
  const pair = await issue({ ca: await createCa("ca"), cn: "kube-apiserver", server: true });
  const server = createServer(pair, (_, response) => response.end(old)).listen(0, "127.0.0.1");
  const dir = mkdtempSync(join(tmpdir(), "trireme-old-"));
  onTestFinished(() => void server.close(() => rmSync(dir, { recursive: true })));
  await once(server, "listening");
  const host = { name: "a", role: "node", address: "127.0.0.1", dir, cgroup: "" } as const;
  const token = formatJoinToken(createJoinToken(fingerprintOf(old)));
  const joined = joinCluster(host, { join: `127.0.0.1:${(server.address() as AddressInfo).port}`, token });
  await expect(joined).rejects.toThrow("Trireme 0.4.0 or earlier created the cluster");
  expect(readdirSync(dir)).toEqual([]);
});
