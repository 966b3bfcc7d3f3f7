import { mkdirSync, mkdtempSync, readFileSync, rmSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { ManualClock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { syncMachineList } from "./machine-list.ts";

it("repeats a failed write without a further change", () => {
  const dir = mkdtempSync(`${tmpdir()}/machine-list-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const path = `${dir}/machines.json`;
  const clock = new ManualClock();
  const hosts = [
    { name: "a", role: "server", address: "192.0.2.1", hostId: "a" },
    { name: "b", role: "node", address: "192.0.2.2", hostId: "b" },
  ] as const;
  mkdirSync(path);
  syncMachineList({ onMachines: (listener) => listener(hosts, clusterSettings({})) }, dir, clock, silentLogger);
  rmdirSync(path);
  clock.advance(5000);
  expect(JSON.parse(readFileSync(path, "utf8"))).toMatchObject({
    machines: ["192.0.2.1", "192.0.2.2"],
    storePeers: ["192.0.2.1"],
  });
});
