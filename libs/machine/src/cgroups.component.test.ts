import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { cgroupRoots, createCgroup, createPodsCgroup, processesIn, removeCgroup, terminateGroups } from "./cgroups.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-cgroups-"));
afterAll(() => rmSync(dir, { recursive: true }));

describe("cgroups", () => {
  it("finds the hierarchies of versions 1 and 2", () => {
    const v1 = "cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0\ncgroup /sys/fs/cgroup/cpu cgroup rw,cpu 0 0\n";
    const v2 = "cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
    expect(cgroupRoots(`tmpfs /sys/fs/cgroup tmpfs rw 0 0\n${v1}${v2}`)).toEqual([
      "/sys/fs/cgroup/memory",
      "/sys/fs/cgroup/cpu",
      "/sys/fs/cgroup/unified",
    ]);
  });

  it("enables the parent's controllers for a version 2 group, and removes the group", () => {
    const root = join(dir, "unified");
    mkdirSync(root);
    writeFileSync(join(root, "cgroup.controllers"), "memory\n");
    writeFileSync(join(root, "cgroup.subtree_control"), "");
    createCgroup("/trireme/x", [root]);
    expect(readFileSync(join(root, "cgroup.subtree_control"), "utf8")).toBe("+memory");
    expect(existsSync(join(root, "trireme", "x"))).toBe(true);
    removeCgroup("/trireme", [root]);
    expect(existsSync(join(root, "trireme"))).toBe(false);
  });

  it("raises the weight of the outermost group only", () => {
    const root = join(dir, "weights");
    for (const group of ["trireme", "trireme/x"]) {
      mkdirSync(join(root, group), { recursive: true });
      writeFileSync(join(root, group, "cpu.shares"), "1024");
    }
    createCgroup("/trireme/x", [root]);
    expect(readFileSync(join(root, "trireme/cpu.shares"), "utf8")).toBe("8192");
    expect(readFileSync(join(root, "trireme/x/cpu.shares"), "utf8")).toBe("1024");
  });

  it.each([
    ["cpu.shares", "8192", "1024"],
    ["cpu.weight", "800", "100"],
  ])("keeps %s of an installed machine's pods at the default, also beside a local cluster", (file, raised, normal) => {
    const root = join(dir, file);
    mkdirSync(join(root, "trireme"), { recursive: true });
    writeFileSync(join(root, "trireme", file), raised);
    createPodsCgroup("/trireme", [root]);
    createCgroup("/trireme/local", [root]);
    expect(readFileSync(join(root, "trireme", file), "utf8")).toBe(normal);
  });

  it("returns the processes of a group and its descendants once", () => {
    const group = join(dir, "a", "trireme", "x", "y");
    mkdirSync(group, { recursive: true });
    writeFileSync(join(dir, "a", "trireme", "x", "cgroup.procs"), "11\n12\n");
    writeFileSync(join(group, "cgroup.procs"), "12\n13\n0\n");
    writeFileSync(join(dir, "a", "trireme", "cgroup.procs"), "10\n");
    expect([...processesIn("/trireme/x", [join(dir, "a")])]).toEqual([11, 12, 13]);
    expect(processesIn("/trireme/none", [join(dir, "a")]).size).toBe(0);
  });

  it("sends SIGTERM, and waits for the grace period unless the remaining processes are ignored", async () => {
    const root = join(dir, "terminate");
    const child = spawn("sleep", ["60"]);
    const exited = once(child, "exit");
    mkdirSync(join(root, "pods"), { recursive: true });
    // Unlike a real cgroup, this file still lists the process after its exit.
    writeFileSync(join(root, "pods", "cgroup.procs"), `${child.pid}\n`);
    const start = performance.now();
    await terminateGroups(["/none", "/pods"], 100, undefined, [root]);
    expect(performance.now() - start).toBeGreaterThanOrEqual(100);
    expect(await exited).toEqual([null, "SIGTERM"]);
    await terminateGroups(["/pods"], Infinity, (pid) => pid === child.pid, [root]);
  });
});
