import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { readProcesses } from "./reporter.ts";

function temporaryFolder(): string {
  const dir = mkdtempSync(`${tmpdir()}/second-servers-`);
  // Node cannot remove a path that is longer than PATH_MAX.
  onTestFinished(() => void execFileSync("rm", ["-rf", dir]));
  return dir;
}

function fakeProc() {
  const proc = temporaryFolder();
  const add = (pid: number, cgroup: string, mountinfo: string, parent = ""): void => {
    mkdirSync(`${proc}/${pid}/ns`, { recursive: true });
    for (const [name, text] of Object.entries({ cgroup, comm: "postgres\n", mountinfo }))
      writeFileSync(`${proc}/${pid}/${name}`, text);
    for (const name of ["cwd", "ns/mnt"]) symlinkSync(`${parent}/${pid}`, `${proc}/${pid}/${name}`);
  };
  return { add, proc };
}

const pod = (digit: string): string => `0::/trireme/pods/pod${digit.repeat(36)}/main`;

it("keeps a bounded number of long working directories, also of processes without mounts", async () => {
  const { add, proc } = fakeProc();
  for (let pid = 100; pid < 200; pid++) add(pid, pod("1"), "", "/d".repeat(2000));
  expect((await readProcesses(proc)).length).toBeLessThan(20);
});

it("reads a bounded share of each pod, and still finds the processes after it", async () => {
  const { add, proc } = fakeProc();
  for (let pid = 10; pid < 30; pid++) add(pid, pod("1"), "x".repeat(100_000));
  add(30, pod("2"), "small");
  add(31, "0::/", "small");
  const processes = await readProcesses(proc);
  expect(processes.map(({ pid }) => pid)).toEqual([10, 30, 31]);
  expect(processes[0]!.mountinfo.length).toBeLessThan(100_000);
});

it("skips a server whose working directory is too long for the kernel", async () => {
  const name = "d".repeat(250);
  const script = `printf postgres >/proc/$$/comm; for _ in {1..20}; do mkdir ${name}; cd ${name}; done; echo; read`;
  const child = spawn("bash", ["-c", script], { cwd: temporaryFolder() });
  onTestFinished(() => void child.kill());
  await once(child.stdout, "data");
  const pids = (await readProcesses()).map(({ pid }) => pid);
  expect(pids.length).toBeGreaterThan(0);
  expect(pids).not.toContain(child.pid);
});
