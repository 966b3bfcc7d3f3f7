import { spawnSync } from "node:child_process";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ManualClock, sleep } from "@trireme/base";
import { mountsBelow, unmountBelow } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import type { VolumeRequest } from "../volumes/plugin.ts";
import { WAIT_MS } from "./mounted-plugin.ts";
import { NfsPlugin } from "./nfs-plugin.ts";
import { Records } from "./records.ts";

const clock = new ManualClock();
let dir = "";
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "trireme-nfs-"));
  mkdirSync(join(dir, "export"));
  writeFileSync(join(dir, "export/file"), "precious");
  vi.stubEnv("PATH", `${dir}:${process.env["PATH"]}`);
  install(`mount --bind --make-private ${dir}/export "$2"`);
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await unmountBelow(dir);
  rmSync(dir, { recursive: true });
});

/** Replaces mount.nfs, since not every kernel has NFS. */
function install(script: string): void {
  writeFileSync(join(dir, "mount.nfs"), `#!/bin/sh\necho "$1 $4" >${dir}/arguments\n${script}`, { mode: 0o755 });
}

const startAgent = (): NfsPlugin =>
  new NfsPlugin({
    mounts: new Records(join(dir, "records")),
    kubeletDir: join(dir, "kubelet"),
    createKubeletDir: async () => undefined,
    pods: () => [],
    isOrphan: () => true,
    events: { normal: () => undefined, warning: () => undefined },
    clock,
    log: silentLogger,
  });

const request = (uid: string, server = "nas"): VolumeRequest => ({
  pod: { metadata: { name: uid, uid }, spec: { containers: [] } },
  volume: { name: "data" },
  persistent: { metadata: { name: "pv" }, spec: { nfs: { server, path: "/x" }, mountOptions: ["vers=4"] } },
  readOnly: true,
});

it("mounts with the volume's options, and the next agent unmounts an orphan", async () => {
  await startAgent().setUp(request("a", "fd00::1"));
  expect(readFileSync(join(dir, "arguments"), "utf8")).toBe("[fd00::1]:/x vers=4,nodev,fg,retry=0,ro\n");
  await startAgent().sync();
  expect(["kubelet/pods", "records", "export"].map((name) => readdirSync(join(dir, name)))).toEqual([[], [], ["file"]]);
});

it("mounts an inline export without setuid files and devices", async () => {
  const volume = { name: "data", nfs: { server: "nas", path: "/x" } };
  await startAgent().setUp({ ...request("a"), volume, persistent: undefined, readOnly: false });
  expect(readFileSync(join(dir, "arguments"), "utf8")).toBe("nas:/x nosuid,nodev,fg,retry=0\n");
});

it.each([
  ["nas", "echo refused >&2; exit 32", "NFS server nas: mount.nfs failed: exit code 32: refused"],
  ["nas", "exit 0", "nothing was mounted"],
  ["-obind", "exit 0", "neither a host name nor an IP address"],
])("fails for the server %s if mount.nfs runs `%s`", async (server, script, message) => {
  install(script);
  await expect(startAgent().setUp(request("a", server))).rejects.toThrow(message);
});

it("names a server that does not respond, and still serves other pods", async () => {
  const { path } = await startAgent().setUp(request("a"));
  // Every access to a FUSE mount blocks while its device is open and unread.
  const device = openSync("/dev/fuse", "r+");
  onTestFinished(() => closeSync(device));
  const args = ["-ci", "-t", "fuse", "-o", "fd=3,rootmode=40000,user_id=0,group_id=0", "dead", path];
  expect(spawnSync("mount", args, { stdio: ["ignore", "ignore", "inherit", device] }).status).toBe(0);
  const agent = startAgent();
  const { remote } = (await agent.find("a", "data"))!;
  const errors: string[] = [];
  // More than the threads of libuv.
  const checks = Array.from({ length: 8 }, () => remote!.check().catch((error: Error) => errors.push(error.message)));
  while (errors.length < checks.length) await sleep(5).then(() => clock.advance(WAIT_MS));
  expect(new Set(errors)).toEqual(new Set(["Volume data: timed out waiting for NFS server nas"]));
  await agent.setUp(request("b"));
  await agent.tearDown("b");
  await agent.tearDown("a");
  expect(mountsBelow(dir)).toEqual([]);
});
