import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { MONITOR_PORT } from "@trireme/api";
import { type MonitorMessage, PINGS, parseMonitorMessage } from "@trireme/contracts";
import { processIdOf, writePidFile } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";

const ADDRESS = "127.68.0.1";

/** Starts a monitor for the duration of a test, and returns its data directory. */
function startMonitor(address: string): string {
  const dir = mkdtempSync(`${tmpdir()}/monitor-`);
  const child = (name: string, more = {}) => ({ name, pidFile: `${dir}/${name}.pid`, ...more });
  const children = [child("agent"), child("dns"), child("ingress", { needsFile: `${dir}/none` })];
  writeFileSync(`${dir}/supervisor.json`, JSON.stringify({ children }));
  writeFileSync(`${dir}/host.json`, JSON.stringify({ podCidr: "127.68.0.0/16", servers: [] }));
  writePidFile(`${dir}/agent.pid`, processIdOf(process.pid)!);
  const monitor = startProgram([
    process.execPath,
    `${import.meta.dirname}/main.ts`,
    `--dir=${dir}`,
    `--address=${address}`,
  ]);
  onTestFinished(() => {
    monitor.kill();
    rmSync(dir, { recursive: true });
  });
  return dir;
}

it("reports the processes that should run and do not, and the pongs of its peers", async () => {
  startMonitor(ADDRESS);
  let response: MonitorMessage | undefined;
  await using socket = createSocket("udp4", (data) => (response = parseMonitorMessage(data.toString())));
  const exchange = (): MonitorMessage | undefined => {
    for (const query of [
      { id: "a", peers: [ADDRESS, "127.68.0.2"] },
      { id: "b", peers: [], previous: "a" },
    ])
      socket.send(JSON.stringify({ type: "query", ...query }), MONITOR_PORT, ADDRESS);
    return response;
  };
  await expect
    .poll(exchange, { timeout: 25_000 })
    .toMatchObject({ status: { down: ["dns"] }, pongs: [PINGS.count, 0] });
}, 30_000);

it("ignores the pings of a machine until it is a member", async () => {
  const address = "127.68.0.3";
  const dir = startMonitor(address);
  const pongs = new Set<string>();
  const record = (data: Buffer): void => void pongs.add(parseMonitorMessage(data.toString())!.id);
  await using stranger = createSocket("udp4", record);
  await using local = createSocket("udp4", record);
  await once(stranger.bind(0, "127.69.0.1"), "listening");
  const ping = (round: string): string[] => {
    stranger.send(JSON.stringify({ type: "ping", id: `stranger-${round}` }), MONITOR_PORT, address);
    local.send(JSON.stringify({ type: "ping", id: `local-${round}` }), MONITOR_PORT, address);
    return [...pongs];
  };
  await expect.poll(() => ping("start")).toContain("local-start");
  await expect.poll(() => ping("before")).toContain("local-before");
  expect([...pongs].filter((id) => id.startsWith("stranger"))).toEqual([]);
  writeFileSync(`${dir}/machines.json`, JSON.stringify({ machines: ["127.69.0.1"] }));
  await expect.poll(() => ping("after")).toContain("stranger-after");
});
