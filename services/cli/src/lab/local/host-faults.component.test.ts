import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { STORE_DAMAGE_FILE, sleep } from "@trireme/base";
import { type ProcessId, mountPoints, processIdOf, unmountBelow, writePidFile } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { replaceFileSync, runProgram } from "@trireme/system";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { planCluster } from "./cluster-plan.ts";
import { clockEnvironment, setClock } from "./faults/clock.ts";
import { attachDisk, fillDisk, freeDisk, resumeDisk, stallDisk } from "./faults/disk.ts";
import { corruptFile, cutPower } from "./host-faults.ts";
import { requireStores } from "./hosts.ts";
import { holdFileOf } from "./processes.ts";

const root = mkdtempSync(`${tmpdir()}/trireme-faults-`);
const shape = { name: "faults", index: 1, servers: 1, nodes: 0, httpsPort: 1, grpcPort: 2 };
const plan = planCluster({ ...shape, diskBytes: 2 ** 26 }, root);
const host = plan.hosts[0]!;
const disk = host.disk!;

beforeAll(() => attachDisk(disk));
afterAll(async () => {
  await resumeDisk(disk);
  await unmountBelow(root);
  rmSync(root, { recursive: true });
});

it("mounts a disk once", async () => {
  await attachDisk(disk);
  expect(mountPoints().filter((dir) => dir === disk.dir)).toHaveLength(1);
});

it("a power cut loses only the files that were not synced, and leaves the host off", async () => {
  mkdirPrivate(`${disk.dir}/run`);
  replaceFileSync(`${disk.dir}/synced`, "kept");
  writeFileSync(`${disk.dir}/cached`, "lost");
  // Without a namespace, the host has no link and no cgroup.
  await cutPower(plan, { ...host, netns: "" });
  expect(existsSync(holdFileOf(host))).toBe(true);
  expect(readFileSync(`${disk.dir}/synced`, "utf8")).toBe("kept");
  expect(existsSync(`${disk.dir}/cached`) && readFileSync(`${disk.dir}/cached`, "utf8")).not.toBe("lost");
});

it("rejects writes while the disk is full", async () => {
  await fillDisk(disk);
  expect(() => writeFileSync(`${disk.dir}/more`, "x")).toThrow("ENOSPC");
  freeDisk(disk);
  writeFileSync(`${disk.dir}/more`, "x");
});

it("blocks writes while the disk is stalled", async () => {
  await stallDisk(disk);
  const written = writeFile(`${disk.dir}/late`, "x").then(() => "written");
  expect(await Promise.race([written, sleep(200).then(() => "blocked")])).toBe("blocked");
  await resumeDisk(disk);
  await written;
});

it("fills a stalled disk, which stays stalled", async () => {
  await stallDisk(disk);
  await fillDisk(disk);
  expect(await resumeDisk(disk)).toBe(true);
  expect(() => writeFileSync(`${disk.dir}/most`, "x")).toThrow("ENOSPC");
  freeDisk(disk);
});

it("never hits the file system below a disk that another command unmounts", async () => {
  const inner = { image: `${root}/inner.img`, bytes: 2 ** 24, dir: `${disk.dir}/inner` };
  await attachDisk(inner);
  // The first step of filling a disk is a sync.
  writeFileSync(`${root}/sync`, `#!/bin/sh\n! mountpoint -q ${inner.dir} || umount --lazy ${inner.dir}`, {
    mode: 0o755,
  });
  vi.stubEnv("PATH", `${root}:${process.env.PATH}`);
  await fillDisk(inner).finally(() => vi.unstubAllEnvs());
  expect(existsSync(`${inner.dir}/filler`)).toBe(false);
  await expect(fillDisk(inner)).rejects.toThrow("no disk is mounted");
});

it("corrupts only files on a host's own disk", () => {
  const inside = `${disk.dir}/log`;
  const outside = `${root}/outside`;
  for (const file of [inside, outside]) writeFileSync(file, "aaa\0\0\0\0\0\0");
  symlinkSync(outside, `${disk.dir}/link`);
  expect(() => corruptFile(host, "link")).toThrow("has no file");
  expect(() => corruptFile({ ...host, disk: undefined }, "log")).toThrow("has no disk of its own");
  expect(corruptFile(host, "log")).toEqual({ file: inside, offset: 1 });
  expect(readFileSync(inside, "utf8")).toBe("a`a\0\0\0\0\0\0");
});

it("advises a restore only for a damage that the running store has found", () => {
  const plan = planCluster(shape, `${root}/damaged`);
  const { dir } = plan.hosts[0]!;
  for (const folder of ["run", "store"]) mkdirSync(`${dir}/${folder}`, { recursive: true });
  writeFileSync(`${dir}/host.json`, JSON.stringify({ role: "server", phase: "joined" }));
  const check = (id: ProcessId) => (): void => {
    writePidFile(`${dir}/run/store.pid`, id);
    writeFileSync(`${dir}/store/${STORE_DAMAGE_FILE}`, JSON.stringify({ cause: "wrong byte", state: "NoLeader" }));
    requireStores(plan, plan.hosts);
  };
  expect(check(processIdOf(process.pid)!)).toThrow("wrong byte");
  expect(check({ pid: process.pid, startTime: "0" })).not.toThrow();
});

it("shifts the clock of a Node process", async () => {
  const file = `${root}/clock.cjs`;
  const day = 86_400_000;
  setClock(file, -day);
  const script = "JSON.stringify([Date.now(), new Date().getTime(), new Date(5).getTime()])";
  const output = await runProgram([process.execPath, "-p", script], { env: clockEnvironment(file) });
  const days = (JSON.parse(output) as number[]).map((ms) => (ms === 5 ? "fixed" : Math.round((ms - Date.now()) / day)));
  expect(days).toEqual([-1, -1, "fixed"]);
});
