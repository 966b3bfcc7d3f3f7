import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { PodCgroups, containerCgroup } from "./pod-cgroups.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "cgroups-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

const container = (cpu: string) => ({ name: "c", image: "x", resources: { requests: { cpu } } });
const pod = { metadata: { uid: "u1" }, spec: { containers: [container("1"), container("500m")] } } as unknown as Pod;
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
    expect(read("t/pods/podu1/cpu.weight")).toBe("59");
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

  it("places a container's cgroup beneath that of its pod", () => {
    expect(containerCgroup("/t/pods", "u1", "abc")).toBe("/t/pods/podu1/abc");
  });
});
