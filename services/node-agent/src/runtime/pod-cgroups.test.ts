import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { type Budget, TASK_MARKER } from "@trireme/contracts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { limitsOf } from "../model/limits.ts";
import { PodCgroups } from "./pod-cgroups.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "cgroups-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

const container = (cpu: string) => ({ name: "c", image: "x", resources: { requests: { cpu } } });
const pod = { metadata: { uid: "u1" }, spec: { containers: [container("1"), container("500m")] } } as unknown as Pod;
const service = { ...pod, metadata: { ...pod.metadata, annotations: TASK_MARKER } };
const read = (path: string): string => readFileSync(join(dir, path), "utf8");

/** Creates the files that the kernel would create. */
function withFiles(group: string, ...files: string[]): void {
  mkdirSync(join(dir, group), { recursive: true });
  for (const file of files) writeFileSync(join(dir, group, file), "");
}

describe("the cgroup of a pod", () => {
  it("limits the processes of all containers, version 1", () => {
    const mounts = ["pids", "cpu", "memory"].map((name) => `cgroup ${dir}/${name} cgroup rw,${name} 0 0`).join("\n");
    withFiles("pids/t/pods/podu1", "pids.max");
    withFiles("cpu/t/pods/podu1", "cpu.shares");
    let limit = 4096;
    const cgroups = new PodCgroups("/t/pods", () => limit, mounts);
    cgroups.ensure(pod);
    expect(read("pids/t/pods/podu1/pids.max")).toBe("4096");
    expect(read("cpu/t/pods/podu1/cpu.shares")).toBe("1536");
    expect(existsSync(join(dir, "memory/t"))).toBe(false);
    limit = -1;
    cgroups.updateLimits();
    expect(read("pids/t/pods/podu1/pids.max")).toBe("max");
  });

  it.each([
    ["cgroup rw,cpu", "cpu.shares", ["2560", "1024", "1536"]],
    ["cgroup2 rw", "cpu.weight", ["250", "100", "150"]],
  ])("gives the running containers of a compose service Docker's weight and their requests: %s", (type, file, all) => {
    const groups = ["t/pods/podu1", "t/pods/podu1/id-db", "t/pods/podu1/id-web"];
    for (const group of groups) withFiles(group, file);
    const containers = [{ name: "db" }, { ...container("500m"), name: "web" }];
    const running = ["db", "web", "removed"].map((name) => ({ id: `id-${name}`, name }));
    const cgroups = new PodCgroups("/t/pods", () => 100, `cgroup ${dir} ${type} 0 0`);
    cgroups.updateShares({ ...pod, spec: { containers } }, running);
    expect(read(`${groups[1]}/${file}`)).toBe("");
    cgroups.updateShares({ ...service, spec: { containers } }, running);
    expect(groups.map((group) => read(`${group}/${file}`))).toEqual(all);
  });

  it("enables controllers in its parents, version 2", () => {
    for (const group of [".", "t", "t/pods"]) {
      withFiles(group, "cgroup.subtree_control");
      writeFileSync(join(dir, group, "cgroup.controllers"), "pids\n");
    }
    withFiles("t/pods/podu1", "pids.max", "cpu.weight");
    const cgroups = new PodCgroups("/t/pods", () => 100, `cgroup2 ${dir} cgroup2 rw 0 0`);
    cgroups.ensure(pod);
    expect(read("t/pods/cgroup.subtree_control")).toBe("+pids");
    expect(read("t/pods/podu1/pids.max")).toBe("100");
    expect(read("t/pods/podu1/cpu.weight")).toBe("150");
  });

  it.each([
    ["cgroup rw,memory", "memory.limit_in_bytes"],
    ["cgroup2 rw", "memory.max"],
  ])("limits the memory of all containers and their tmpfs files: %s", (type, file) => {
    const limited = (memory: string, more = {}) => ({ resources: { limits: { memory } }, ...more });
    const limitOf = (spec: object): number => {
      withFiles("t/pods/podu1", file);
      new PodCgroups("/t/pods", () => 100, `cgroup ${dir} ${type} 0 0`).ensure({ ...pod, spec } as Pod);
      return Number(read(`t/pods/podu1/${file}`)) / 2 ** 20;
    };
    const containers = [limited("64Mi"), limited("32Mi")];
    const sidecar = limited("10Mi", { restartPolicy: "Always" });
    expect(limitOf({ containers })).toBe(96 + 16);
    expect(limitOf({ containers, initContainers: [sidecar, limited("200Mi")] })).toBe(210 + 16);
    expect(limitOf({ containers, initContainers: [container("1")] }), "unlimited").toBe(0);
  });

  it("is removed with the pod", () => {
    const cgroups = new PodCgroups("/t/pods", () => 100, `cgroup ${dir} cgroup rw,pids 0 0`);
    cgroups.ensure(pod);
    expect(cgroups.uids()).toEqual(["u1"]);
    cgroups.remove("u1");
    cgroups.remove("u1");
    expect(readdirSync(join(dir, "t/pods"))).toEqual([]);
  });
});

describe("the cgroup of a tenant", () => {
  const SHOP = "t/pods/project-shop";
  let budget: Budget;
  beforeEach(() => {
    budget = { memory: 2 ** 26, cpu: 500 };
  });
  const startAgent = (type = "cgroup2 rw") =>
    new PodCgroups(
      "/t/pods",
      () => 100,
      `cgroup ${dir} ${type} 0 0`,
      () => budget,
    );

  it.each([
    ["cgroup rw,memory,cpu", ["memory.limit_in_bytes", "cpu.cfs_quota_us"], ["67108864", "50000"], ["-1", "-1"]],
    [
      "cgroup2 rw",
      ["memory.max", "cpu.max", "memory.swap.max"],
      ["67108864", "50000 100000", "0"],
      ["max", "max", "max"],
    ],
  ])("has the budget, which changes while its pods run: %s", (type, files, limited, lifted) => {
    withFiles(SHOP, ...files);
    const cgroups = startAgent(type);
    cgroups.ensure(pod, "project-shop");
    expect(files.map((file) => read(`${SHOP}/${file}`))).toEqual(limited);
    budget = {};
    expect(cgroups.updateBudgets()).toEqual([]);
    expect(files.map((file) => read(`${SHOP}/${file}`))).toEqual(lifted);
  });

  it("is found by the next agent, does not move an older pod, and ends with its last pod", () => {
    const old = { ...pod, metadata: { name: "old", uid: "old" } };
    startAgent().ensure(old);
    for (const one of [old, pod]) startAgent().ensure(one, "project-shop");
    const cgroups = startAgent();
    expect(cgroups.uids().map((uid) => cgroups.pathOf(uid))).toEqual(["/t/pods/podold", `/${SHOP}/podu1`]);
    cgroups.remove("u1");
    expect(readdirSync(join(dir, "t/pods"))).toEqual(["podold"]);
  });

  it("has the CPU shares of its pods, and lowers the quota of a container to its own in version 1", () => {
    withFiles(SHOP, "cpu.shares", "cpu.cfs_quota_us");
    withFiles(`${SHOP}/podu1`, "cpu.shares");
    const cgroups = startAgent("cgroup rw,cpu");
    cgroups.ensure(pod, "project-shop");
    expect(read(`${SHOP}/cpu.shares`)).toBe("1536");
    const quotaOf = (cpu: string) => cgroups.withinBudget("u1", limitsOf({ resources: { limits: { cpu } } })).cpuQuota;
    expect(["4", "100m", "0"].map(quotaOf)).toEqual([50_000n, 10_000n, 0n]);
  });

  it.each([
    ["cgroup rw,cpu", "cpu.shares", "1536", "3584"],
    ["cgroup2 rw", "cpu.weight", "150", "350"],
  ])("weighs no more than one container that reserves the budget: %s", (type, file, limited, lifted) => {
    withFiles(SHOP, file);
    withFiles(`${SHOP}/podu1`, file);
    const cgroups = startAgent(type);
    cgroups.ensure(service, "project-shop");
    expect(read(`${SHOP}/${file}`)).toBe(limited);
    budget = {};
    cgroups.updateBudgets();
    expect(read(`${SHOP}/${file}`)).toBe(lifted);
  });

  it("explains a kill only once it has run out of memory", () => {
    const cgroups = startAgent();
    cgroups.ensure(pod, "project-shop");
    writeFileSync(join(dir, SHOP, "memory.events.local"), "max 9\noom 0\n");
    expect(cgroups.budgetMessage("u1")).toBeUndefined();
    writeFileSync(join(dir, SHOP, "memory.events.local"), "max 9\noom 1\n");
    expect(cgroups.budgetMessage("u1")).toBe(
      "project shop has reached its memory budget of 64Mi on this node; see `tri user budget -p shop`",
    );
  });
});
