import { createSocket } from "node:dgram";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { MONITOR_PORT } from "@trireme/api";
import { type MonitorMessage, PINGS, parseMonitorMessage } from "@trireme/health";
import { processIdOf, writePidFile } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";

const ADDRESS = "127.68.0.1";

it("reports the processes that should run and do not, and the pongs of its peers", async () => {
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
    `--address=${ADDRESS}`,
  ]);
  onTestFinished(() => {
    monitor.kill();
    rmSync(dir, { recursive: true });
  });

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
