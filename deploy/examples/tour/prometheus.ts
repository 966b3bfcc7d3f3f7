import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createInterface } from "node:readline";

interface Series {
  readonly metric: { readonly node?: string; readonly instance?: string };
  readonly value: [time: number, value: string];
}

/** Starts Prometheus on a free port, with its files in `folder`. Results have the names of `servers` for their addresses. */
export async function startPrometheus(config: string, folder: string, servers: { name: string; address: string }[]) {
  // The default interval of 15 s would miss most of a failover.
  writeFileSync(`${folder}/prometheus.yml`, config.replaceAll(/(scrape_interval|scrape_timeout): .*/g, "$1: 2s"));
  const args = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=127.0.0.1:0"];
  const child = spawn("prometheus", args, { cwd: folder, stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(child, "exit");
  let log = "";
  for await (const line of createInterface(child.stderr)) {
    log += `${line}\n`;
    if (log.includes("Listening on") && log.includes("Server is ready")) break;
  }
  assert(log.includes("Server is ready"), `failed to start Prometheus:\n${log}`);
  child.stderr.resume();
  const url = `http://${/Listening on.* address=(\S+)/.exec(log)![1]}/`;

  async function get<T>(path: string): Promise<T> {
    const response = await fetch(`${url}api/v1/${path}`);
    assert(response.ok, `Prometheus responded with ${response.status} to ${path}`);
    return ((await response.json()) as { data: T }).data;
  }

  /** Unlike the series `up`, the list of targets includes those that have not been scraped yet. */
  async function areAllUp(): Promise<boolean> {
    const { activeTargets } = await get<{ activeTargets: { health: string }[] }>("targets");
    return activeTargets.length > 0 && activeTargets.every(({ health }) => health === "up");
  }

  /** Returns the hosts that a query selects at a time. A series that belongs to no host yields its value. */
  async function query(promql: string, timeMs = Date.now()): Promise<string> {
    const data = await get<{ result: Series[] }>(`query?query=${encodeURIComponent(promql)}&time=${timeMs / 1000}`);
    const names = data.result.map(({ metric: { node, instance }, value }) => {
      return node ?? servers.find(({ address }) => instance?.startsWith(`${address}:`))?.name ?? value[1];
    });
    return [...new Set(names)].toSorted().join(" ") || "none";
  }

  /** Returns the result of a query at a time, and each later change. */
  async function history(promql: string, sinceMs: number): Promise<string> {
    let previous = await query(promql, sinceMs);
    let text = previous;
    for (let second = 1; sinceMs + second * 1000 < Date.now(); second++) {
      const result = await query(promql, sinceMs + second * 1000);
      if (result !== previous) text += ` → ${result} (${second} s)`;
      previous = result;
    }
    return text;
  }

  async function stop(): Promise<void> {
    child.kill();
    await exited;
  }
  return { url, areAllUp, query, history, [Symbol.asyncDispose]: stop };
}
