/**
 * Goal: a service with `max_loss` continues without its machine, and lacks at most that time of writes. Method: three
 * machines that are each server and node, and a service that writes a file per second. The folders are read from outside.
 */
import { existsSync, globSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { HOSTNAME_LABEL, type PersistentVolume, isNodeReady } from "@trireme/api";
import { type FreshCopy, freshCopyOf, snapshotsOf } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Any, CLUSTER, HELLO, ownCluster } from "../cluster.ts";
import { expectThat, must, within } from "../process.ts";

const tri = ownCluster("loss");
const HOSTS = `/var/lib/trireme/${CLUSTER.slice(0, 14)}-loss/hosts`;
const MACHINES = ["server1", "server2", "server3"];
const MAX_LOSS_SECONDS = 60;
const SLOW_MS = 240_000;
const LONG = { timeout: 900_000 };
const project = mkdtempSync(join(tmpdir(), "trireme-max-loss-"));
const COMPOSE = `
name: shop
services:
  app:
    image: trireme.local/hello:1
    entrypoint: [busybox, sh, -c, "while busybox touch /data/$$(busybox date +%s); do busybox sleep 1; done"]
    stop_grace_period: 0s
    volumes: ["uploads:/data"]
volumes:
  uploads: { x-trireme: { max_loss: 1m } }
`;

const json = async (args: string): Promise<Any> => JSON.parse(await tri(`get ${args} -o json`));
const volume = async (): Promise<PersistentVolume> => (await json("pv")).items[0];
const homeOf = ({ metadata }: PersistentVolume): string => metadata.labels![HOSTNAME_LABEL]!;
const secondsIn = (folder: string): number[] => readdirSync(folder).map(Number);
const idleSecondsOf = (folder: string): number => Date.now() / 1000 - Math.max(...secondsIn(folder));

function longestPauseIn(folder: string): number {
  const seconds = secondsIn(folder)
    .toSorted((a, b) => a - b)
    .filter((second) => second > Date.now() / 1000 - 60);
  return Math.max(...seconds.slice(1).map((second, index) => second - seconds[index]!));
}

/** Returns the files of a folder that a move has left. Its node may have set the folder aside already. */
function filesLeftOn(before: PersistentVolume): number[] {
  const { path } = before.spec.local!;
  const kept = globSync(join(HOSTS, homeOf(before), "local-path/_set-aside/*/hand-over-*/old"));
  return secondsIn(existsSync(path) ? path : kept.toSorted().at(-1)!);
}

/** Waits until the volume has a fresh copy, and all nodes are ready. */
function protectedVolume(): Promise<PersistentVolume> {
  return within(SLOW_MS, "the volume has a fresh copy", async () => {
    const found = await volume();
    const nodes = await json("nodes");
    expectThat(nodes.items.every(isNodeReady), "a node is not ready");
    expectThat(freshCopyOf(found) !== undefined, JSON.stringify(found.status?.data));
    expect(idleSecondsOf(found.spec.local!.path)).toBeLessThan(3);
    return found;
  });
}

/** Waits until the service writes on another node, and returns its folder. */
function continued(before: PersistentVolume): Promise<string> {
  return within(SLOW_MS, "the service writes on another node", async () => {
    const after = await volume();
    expectThat(homeOf(after) !== homeOf(before), JSON.stringify(after.status?.data));
    expect(idleSecondsOf(after.spec.local!.path)).toBeLessThan(3);
    return after.spec.local!.path;
  });
}

/** Returns the command in backquotes that `tri status` shows. */
function advised(program: string): Promise<string> {
  return within(SLOW_MS, `the status advises ${program}`, async () => {
    const text = await tri("status").catch((error: Error) => error.message);
    const command = new RegExp(`\`(${program} [^\`]*)\``).exec(text)?.[1];
    expectThat(command !== undefined, text);
    return command;
  });
}

beforeAll(async () => {
  await tri(`up --small --servers 3 -f ${HELLO}`);
  await tri("delete deployment hello");
  writeFileSync(join(project, "compose.yaml"), COMPOSE);
  await tri(`apply -f ${project}`);
}, 600_000);

afterAll(async () => {
  await tri("down --purge");
  rmSync(project, { recursive: true });
}, 240_000);

it.each([
  ["kill", "start"],
  ["freeze", "thaw"],
  ["cut", "heal"],
])("continues after `local %s`, and names the missing files after `local %s`", LONG, async (fault, repair) => {
  const before = await protectedVolume();
  const home = homeOf(before);
  const old = before.spec.local!.path;
  await tri(`local ${fault} ${home}`);
  const began = Date.now();
  const folder = await continued(before);
  console.log(`${fault}: writes again after ${Math.round((Date.now() - began) / 1000)} s`);
  await within(SLOW_MS, "the old node stops writing", () => expect(idleSecondsOf(old)).toBeGreaterThan(5));
  const missing = secondsIn(old).filter((second) => !existsSync(join(folder, String(second))));
  expect(Math.max(...secondsIn(old)) - Math.min(...missing)).toBeLessThanOrEqual(MAX_LOSS_SECONDS);

  await tri(`local ${repair} ${home}`);
  const command = await advised("tar");
  expect(existsSync(old)).toBe(false);
  const packed = await must("sh", ["-ec", `${command}; tar -tzf uploads.tgz`], { cwd: project });
  expect(packed.split("\n")).toEqual(expect.arrayContaining(missing.map((second) => `./${second}`)));
  rmSync(join(HOSTS, home, "local-path/_set-aside"), { recursive: true });
  await within(SLOW_MS, "the alert ends", async () =>
    expect(await tri("status")).not.toContain("continues from its copy"),
  );
});

it("adds nothing to the backups or the history, and states the cost", async () => {
  await protectedVolume();
  expect(await tri("status")).toMatch(/shop +recent writes: volume uploads on server\d \(up to 1m\)/);
  expect((await json("projectbackups -n shop")).items).toEqual([]);
  expect(await tri("history -A --system -o json")).not.toContain("status.data");
});

it("shares a repository with the backups, and uploads nothing while it is idle", LONG, async () => {
  await protectedVolume();
  await tri("backup enable --schedule none");
  await tri("stop app -n shop");
  let last: FreshCopy | undefined;
  await within(SLOW_MS, "the same copy is recorded again", async () => {
    const before = last;
    const now = freshCopyOf(await volume());
    last = now;
    expectThat(before !== undefined && before.id === now?.id && before.at < now.at, JSON.stringify(now));
  });
  expect(snapshotsOf(await volume())).toHaveLength(1);
  await tri("start app -n shop");
  await within(SLOW_MS, "a new copy", async () => expect(freshCopyOf(await protectedVolume())!.id).not.toBe(last!.id));
  await tri("backup disable");
});

it("stays on a node that restarts its agent", LONG, async () => {
  const home = homeOf(await protectedVolume());
  for (const signal of ["SIGKILL", "SIGTERM"]) {
    const copy = freshCopyOf(await volume());
    const { nodes } = JSON.parse(await tri("status -o json"));
    process.kill(nodes.find(({ name }: Any) => name === home).pids.agent, signal);
    await sleep(5000);
    await within(SLOW_MS, "a new copy", async () => expect(freshCopyOf(await protectedVolume())).not.toEqual(copy));
  }
  expect((await json("pod app-0 -n shop")).status.containerStatuses[0].restartCount).toBe(0);
  expect(homeOf(await volume())).toBe(home);
});

it("hands over before a shutdown, and lacks no file", LONG, async () => {
  const before = await protectedVolume();
  const home = homeOf(before);
  await tri(`local shutdown ${home}`);
  expect(homeOf(await volume())).not.toBe(home);
  const folder = await continued(before);
  console.log(`shutdown: no writes for ${longestPauseIn(folder)} s`);
  expect(secondsIn(folder)).toEqual(expect.arrayContaining(filesLeftOn(before)));
  await tri(`local start ${home}`);
  await protectedVolume();
  expect(await tri("status")).not.toContain("continues from its copy");
});

it("moves in a drain, which asks before it stops the service", LONG, async () => {
  const before = await protectedVolume();
  const output = await tri(`node drain ${homeOf(before)}`);
  const home = homeOf(await volume());
  expect(output).toMatch(new RegExp(`uploads +${homeOf(before)} +${home}\n[^]*volume shop/uploads moved to ${home}\n`));
  const folder = await continued(before);
  console.log(`drain: no writes for ${longestPauseIn(folder)} s`);
  expect(secondsIn(folder)).toEqual(expect.arrayContaining(filesLeftOn(before)));

  const others = MACHINES.filter((name) => name !== homeOf(before)).join(" ");
  await expect(tri(`node drain ${others}`)).rejects.toThrow("The drain stops app of shop until `tri node uncordon");
  expect((await json(`node ${home}`)).spec.unschedulable).toBeUndefined();
  await tri(`node drain ${others} --yes`);
  await within(SLOW_MS, "the status says Down", () => expect(tri("status")).rejects.toThrow(/shop +Down/));
  await tri(`node uncordon ${MACHINES.join(" ")}`);
});

it("stops a drain whose move fails, and keeps the service running", LONG, async () => {
  const home = homeOf(await protectedVolume());
  const blockers = MACHINES.filter((name) => name !== home).map((name) => join(HOSTS, name, "local-path/_set-aside"));
  await must("sh", [
    "-ec",
    'for path; do rm -rf "$path"; mkdir -p "${path%/*}"; touch "$path"; done',
    "sh",
    ...blockers,
  ]);
  await expect(tri(`node drain ${home}`)).rejects.toThrow("volume shop/uploads has not moved");
  for (const path of blockers) rmSync(path);
  expect(homeOf(await protectedVolume())).toBe(home);
  await tri(`node uncordon ${home}`);
});

it(
  "takes a last copy before a shutdown if no node can take over, and fails over as after a power cut",
  LONG,
  async () => {
    const before = await protectedVolume();
    const home = homeOf(before);
    const others = MACHINES.filter((name) => name !== home).join(" ");
    await tri(`node cordon ${others}`);
    const began = Date.now();
    await tri(`local shutdown ${home}`);
    expect(Date.now() - began).toBeLessThan(30_000);
    expect(freshCopyOf(await volume())!.at / 1000).toBeGreaterThan(Math.max(...secondsIn(before.spec.local!.path)));
    await tri(`node uncordon ${others}`);
    // This waits for less than the five minutes of a reboot.
    expect(secondsIn(await continued(before))).toEqual(expect.arrayContaining(secondsIn(before.spec.local!.path)));
    await tri(`local start ${home}`);
    await advised("tar");
    rmSync(join(HOSTS, home, "local-path/_set-aside"), { recursive: true });
  },
);

it("leads to the newest data after the cluster's state has returned to before a failover", LONG, async () => {
  const before = await protectedVolume();
  const backup = join(project, "state.backup");
  const [key] = /AGE-SECRET-KEY-\w+/.exec(await tri("cluster backup recovery-key --new"))!;
  await tri(`cluster backup ${backup}`);
  await tri(`local kill ${homeOf(before)}`);
  const newest = Math.max(...secondsIn(await continued(before)));
  const stale = secondsIn(before.spec.local!.path);

  // The restore also starts the killed machine, whose folder has the epoch of the restored record.
  await tri(`cluster restore ${backup} --recovery-key-file - --force`, key);
  const command = await within(SLOW_MS, "the status advises a move", async () => {
    const text = await tri("status").catch((error: Error) => error.message);
    const found = /tri (volume move .* --to) NODE\b/.exec(text)?.[1];
    const node = /(\w+)\s+reported\s+newer/.exec(text)?.[1];
    expectThat(found !== undefined && node !== undefined, text);
    return `${found} ${node}`;
  });
  expect(secondsIn(before.spec.local!.path)).toEqual(stale);
  await expect(tri(command)).rejects.toThrow("loses the writes that only other nodes have");
  await tri(`${command} --yes`);
  expect(secondsIn((await protectedVolume()).spec.local!.path)).toContain(newest);
  await advised("tar");
  for (const name of MACHINES) rmSync(join(HOSTS, name, "local-path/_set-aside"), { recursive: true, force: true });
});

it("keeps writing while copies fail, and then continues from an old copy only on request", LONG, async () => {
  const before = await protectedVolume();
  const blockers = MACHINES.map((name) => join(HOSTS, name, "repositories/.uploads"));
  await must("sh", [
    "-ec",
    'for path; do rm -rf "$path"; mkdir -p "${path%/*}"; touch "$path"; done',
    "sh",
    ...blockers,
  ]);
  await within(SLOW_MS, "the copy is too old", async () => expect(freshCopyOf(await volume())).toBeUndefined());
  await sleep(20_000);
  expect(idleSecondsOf(before.spec.local!.path)).toBeLessThan(5);

  await tri(`local kill ${homeOf(before)}`);
  for (const path of blockers) rmSync(path);
  const command = await advised("tri volume restore");
  await sleep(20_000);
  expect(homeOf(await volume())).toBe(homeOf(before));
  await tri(`${command.slice("tri ".length)} --yes`);
  await continued(before);
});
