import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ManualClock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { CertificateRenewal } from "./renewal.ts";

it("checks certificates again if a file cannot be read", async () => {
  const pkiDir = mkdtempSync(join(tmpdir(), "renewal-"));
  writeFileSync(join(pkiDir, "node.key"), "");
  const warnings: unknown[] = [];
  const clock = new ManualClock();
  const renewal = new CertificateRenewal({
    name: "node1",
    address: "10.0.0.1",
    pkiDir,
    clock,
    client: {} as ApiClient,
    anonymousClient: () => ({}) as ApiClient,
    identity: { onChange: () => () => undefined, reload: () => undefined },
    log: { ...silentLogger, warn: (message) => void warnings.push(message) },
  });
  renewal.start();
  for (let checks = 1; checks <= 3; checks++) {
    await expect.poll(() => warnings.length).toBe(checks);
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(60_000);
  }
  renewal.stop();
  rmSync(pkiDir, { recursive: true });
});
