// Goal: a node restores its routes to the pods of other nodes at once. Method: run the agent's route sync in a network
// namespace, and remove its tunnel and its routes.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { startTickingClock } from "@trireme/fixtures";
import { afterAll, beforeAll, expect, it, vi } from "vitest";

const HARNESS = fileURLToPath(new URL("routes-harness.ts", import.meta.url));
const NETNS = `trireme-routes-${process.pid}`;
const DIR = mkdtempSync(join(tmpdir(), "trireme-routes-"));
const WANTED = "10.244.202.0/24 via 192.0.2.2 dev trireme-vxlan onlink";
/** Shorter than the five-second periodic resync. */
const AT_ONCE_MS = 3_000;
const clock = startTickingClock();

const ip = (...args: string[]): string => execFileSync("ip", args, { encoding: "utf8" });
const inside = (...args: string[]): string => ip("-n", NETNS, ...args);
const route = (): string => inside("route", "show", "10.244.202.0/24", "proto", "84").trim();

function plugIn(): void {
  inside("link", "add", "eth0", "type", "veth", "peer", "name", "cable");
  inside("addr", "add", "192.0.2.1/24", "dev", "eth0");
  for (const end of ["eth0", "cable"]) inside("link", "set", end, "up");
}

/** Returns the time in ms until the route appears, excluding time in which the machine was stalled. */
async function timeToRoute(): Promise<number> {
  const start = clock.monotonic();
  await expect.poll(route, { interval: 200 }).toBe(WANTED);
  return clock.monotonic() - start;
}

let child: ChildProcess;
beforeAll(() => {
  ip("netns", "add", NETNS);
  plugIn();
  const args = ["netns", "exec", NETNS, process.execPath, HARNESS, "n1", "192.0.2.1", DIR];
  child = spawn("ip", args, { stdio: ["pipe", "pipe", "inherit"] });
});
afterAll(async () => {
  // The netlink monitor process must exit with the agent.
  const ended = once(child, "exit");
  child.kill("SIGKILL");
  await ended;
  try {
    await vi.waitFor(() => expect(ip("netns", "pids", NETNS)).toBe(""), 30_000);
  } finally {
    ip("netns", "del", NETNS);
    rmSync(DIR, { recursive: true });
  }
});

it("changes no routes before the nodes are listed", async () => {
  await once(child.stdout!, "data");
  inside("route", "add", "10.244.202.0/24", "via", "192.0.2.2", "proto", "84");
  await sleep(500);
  expect(route(), "the route of an earlier agent").toBe("10.244.202.0/24 via 192.0.2.2 dev eth0");
  const own = { metadata: { name: "n1" }, spec: { podCIDR: "10.244.201.0/24" } };
  const other = {
    metadata: { name: "n2" },
    spec: { podCIDR: "10.244.202.0/24" },
    status: { addresses: [{ type: "InternalIP", address: "192.0.2.2" }] },
  };
  child.stdin!.write(`${JSON.stringify({ nodes: [own, other] })}\n`);
  // Wait for the monitor: a NETLINK_ROUTE socket with multicast groups.
  await expect.poll(() => ip("netns", "exec", NETNS, "cat", "/proc/net/netlink")).toMatch(/^\S+ +0 +\d+ +0*[1-9a-f]/m);
});

it.each(["link del trireme-vxlan", "link set trireme-vxlan down"])(
  "restores the routes after `ip %s`",
  async (command) => {
    await timeToRoute();
    inside(...command.split(" "));
    expect(await timeToRoute()).toBeLessThan(AT_ONCE_MS);
  },
);

it("restores a removed route", async () => {
  await timeToRoute();
  inside("route", "del", "10.244.202.0/24");
  expect(await timeToRoute()).toBeLessThan(AT_ONCE_MS);
});
