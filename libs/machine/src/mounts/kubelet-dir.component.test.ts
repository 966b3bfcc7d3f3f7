/** Goal: drivers' mounts reach the node, and end without harm to their data. Method: real mounts. */
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { mapKubeletPath, removeKubeletDir, shareKubeletDir } from "./kubelet-dir.ts";
import { mountsBelow, unmountBelow } from "./unmount.ts";

let root = "";
let dir = "";
let kubelet = "";
const sh = (script: string, stdin: number | "ignore" = "ignore"): string =>
  execFileSync("sh", ["-ec", script], { cwd: root, encoding: "utf8", stdio: [stdin] }).trim();

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "trireme-kubelet-"));
  dir = join(root, "data");
  kubelet = join(root, "kubelet");
  sh("mkdir -p data volume/empty kubelet/pods/a kubelet/pods/b");
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await unmountBelow(root);
  rmSync(root, { recursive: true });
});

it("maps only the paths of drivers", () => {
  const map = (end: string): string => mapKubeletPath(`/var/lib/kubelet${end}`, "/own");
  expect(["", "/pods/"].map(map)).toEqual(["/own", "/own/pods/"]);
  expect(["2", "/seccomp"].map(map)).toEqual(["/var/lib/kubelet2", "/var/lib/kubelet/seccomp"]);
});

it("receives a container's mount, and deletes nothing through it", async () => {
  await Promise.all([shareKubeletDir(dir, kubelet), shareKubeletDir(dir, kubelet)]);
  sh("unshare --mount --propagation unchanged mount --bind volume kubelet/pods/a");
  expect(sh("ls kubelet/pods/a")).toBe("empty");
  await removeKubeletDir(dir);
  expect(sh("find * | xargs")).toBe("data volume volume/empty");
});

it("keeps the files of drivers", async () => {
  await shareKubeletDir(dir, kubelet);
  sh("touch kubelet/plugins/file; mkdir kubelet/plugins/pg_tblspc");
  await removeKubeletDir(dir);
  expect(sh("ls kubelet/plugins")).toBe("file\npg_tblspc");
});

it("unmounts a file system that never responds", async () => {
  await shareKubeletDir(dir, kubelet);
  const fuse = openSync("/dev/fuse", "r+");
  onTestFinished(() => closeSync(fuse));
  sh(`mount -cin -t fuse -o fd=0,rootmode=40000,user_id=0,group_id=0 hung ${kubelet}/pods/a`, fuse);
  await removeKubeletDir(dir);
  expect(mountsBelow(root)).toEqual([]);
});

it("continues after an unmount that blocks", async () => {
  sh(`for pod in a b; do mount --bind volume kubelet/pods/$pod; done
    printf '#!/bin/sh\\n/bin/umount $4; exec sleep 600' >umount; chmod +x umount`);
  vi.stubEnv("PATH", `${root}:${process.env.PATH}`);
  await unmountBelow(kubelet, 1000);
  expect(mountsBelow(root)).toEqual([]);
});
