// A node for tests: a network namespace, containerd and two generated images.
import { execFileSync, spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createHash } from "node:crypto";
import { join } from "node:path";
import { criSocketOf, findProgram, readSupervisorSpec, writeRunFiles } from "@trireme/machine";
import { type TarEntry, packTar } from "../../deploy/images/tar.ts";

const sh = (command: string, ...args: string[]): string =>
  execFileSync(command, args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });

/** A host that runs pods. */
export interface NodeHost {
  readonly dir: string;
  readonly netns: string;
  readonly address: string;
  readonly socket: string;
  readonly cgroupParent: string;
  readonly containerd: ChildProcess;
  /** Configures containerd as `tri agent` does, with the programs that the environment now selects. */
  configure(): void;
  /** Starts containerd again once it has exited, as a supervisor does. */
  restartContainerd(command?: readonly string[]): void;
  /** Starts a program in the host's network namespace. */
  spawn(command: string, args: readonly string[], options?: { stderr?: "inherit" | "ignore" }): ChildProcess;
  run(command: string, ...args: string[]): string;
  ctr(...args: string[]): string;
  destroy(): void;
}

/** Builds a Docker image archive with a single layer. */
async function image(name: string, files: readonly TarEntry[], config: object, more?: object): Promise<Buffer> {
  const layer = await packTar(files);
  const diff = `sha256:${createHash("sha256").update(layer).digest("hex")}`;
  const body = Buffer.from(
    JSON.stringify({
      architecture: "amd64",
      os: "linux",
      config,
      rootfs: { type: "layers", diff_ids: [diff] },
      ...more,
    }),
  );
  const id = createHash("sha256").update(body).digest("hex");
  const manifest = [{ Config: `${id}.json`, RepoTags: [name], Layers: ["layer.tar"] }];
  return packTar([
    { type: "file", path: "layer.tar", content: layer },
    { type: "file", path: `${id}.json`, content: body },
    { type: "file", path: "manifest.json", content: Buffer.from(JSON.stringify(manifest)) },
  ]);
}

/**
 * Builds an image whose binary calls pause(2) in a loop: a 64-byte ELF header, a 56-byte program header and 9 bytes of
 * code.
 */
function pauseImage(): Promise<Buffer> {
  const code = Buffer.from("b8220000000f05ebf7", "hex");
  const elf = Buffer.alloc(120);
  Buffer.from("7f454c46020101", "hex").copy(elf);
  elf.writeUInt16LE(2, 16);
  elf.writeUInt16LE(62, 18);
  elf.writeUInt32LE(1, 20);
  elf.writeBigUInt64LE(0x400078n, 24);
  elf.writeBigUInt64LE(64n, 32);
  elf.writeUInt16LE(64, 52);
  elf.writeUInt16LE(56, 54);
  elf.writeUInt16LE(1, 56);
  elf.writeUInt32LE(1, 64);
  elf.writeUInt32LE(5, 68);
  elf.writeBigUInt64LE(0x400000n, 80);
  elf.writeBigUInt64LE(0x400000n, 88);
  elf.writeBigUInt64LE(BigInt(120 + code.length), 96);
  elf.writeBigUInt64LE(BigInt(120 + code.length), 104);
  elf.writeBigUInt64LE(0x1000n, 112);
  const layer: TarEntry[] = [{ type: "file", path: "pause", content: Buffer.concat([elf, code]), mode: 0o755 }];
  return image("trireme.local/pause:1", layer, { Entrypoint: ["/pause"] });
}

/** An image with one file, which contains the image's name. */
export function smallImage(name: string): Promise<Buffer> {
  return image(name, [{ type: "file", path: "name", content: Buffer.from(name) }], {});
}

/** `files` replace or extend those of busybox. `more` has further fields of the image's configuration. */
export function busyboxImage(
  name = "local.test/busybox:1",
  { labels, files = [], more }: { labels?: object; files?: readonly TarEntry[]; more?: object } = {},
): Promise<Buffer> {
  const names = sh("/bin/busybox", "--list").trim().split("\n");
  const layer: TarEntry[] = [
    { type: "directory", path: "bin/", mode: 0o755 },
    { type: "directory", path: "tmp/", mode: 0o1777 },
    { type: "directory", path: "etc/", mode: 0o755 },
    {
      type: "file",
      path: "etc/passwd",
      content: Buffer.from("root:x:0:0::/:/bin/sh\nmember:x:1234:1234::/:/bin/sh\n"),
    },
    { type: "file", path: "etc/group", content: Buffer.from("root:x:0:\nextra:x:50000:member\n") },
    { type: "file", path: "bin/busybox", content: readFileSync("/bin/busybox"), mode: 0o755 },
    ...names
      .filter((n) => n !== "busybox")
      .map((n) => ({ type: "symlink", path: `bin/${n}`, target: "busybox" }) as const),
  ];
  return image(name, [...layer, ...files], { Cmd: ["sh"], Env: ["PATH=/bin"], Labels: labels }, more);
}

/** Creates a host with its own network `172.30.<octet>.0/24`, a running containerd and the two images. */
export async function createNodeHost(octet: number, podCidr?: string): Promise<NodeHost> {
  const netns = `nt-${process.pid}-${octet}`;
  const link = `ntv${octet}`;
  const gateway = `172.30.${octet}.254`;
  const address = `172.30.${octet}.1`;
  const dir = mkdtempSync("/tmp/nt-host-");
  const cgroup = `/trireme-test/${netns}`;
  sh("ip", "netns", "add", netns);
  sh("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", netns);
  sh("ip", "addr", "add", `${gateway}/24`, "dev", link);
  sh("ip", "link", "set", link, "up");
  sh("ip", "-n", netns, "addr", "add", `${address}/24`, "dev", "eth0");
  sh("ip", "-n", netns, "link", "set", "eth0", "up");
  sh("ip", "-n", netns, "link", "set", "lo", "up");
  sh("ip", "-n", netns, "route", "add", "default", "via", gateway);
  const machine = { name: netns, role: "node", address, dir, cgroup } as const;
  const configure = (): void => void writeRunFiles(machine, undefined, { node: "", bundles: "" });
  configure();
  if (podCidr !== undefined) writeFileSync(join(dir, "cni/10-pods.conflist"), testConflist(dir, podCidr));
  const enter = (command: string, args: readonly string[]): string[] => [`--net=/run/netns/${netns}`, command, ...args];
  const log = openSync(join(dir, "containerd.log"), "a");
  const start = ([program, ...args] = readSupervisorSpec(machine).children[0]!.command): ChildProcess =>
    spawn("nsenter", enter(program!, args), { stdio: ["ignore", log, log], detached: true });
  let containerd = start();
  const socket = criSocketOf(machine);
  const ctr = (...args: string[]): string => sh(findProgram("ctr")!, "-a", socket, "-n", "k8s.io", ...args);
  for (let attempt = 0; ; attempt++) {
    try {
      ctr("version");
      break;
    } catch (error) {
      if (attempt > 100) throw error;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
  for (const [file, bytes] of [
    ["pause.tar", await pauseImage()],
    ["busybox.tar", await busyboxImage()],
  ] as const) {
    writeFileSync(join(dir, file), bytes);
    ctr("images", "import", join(dir, file));
  }
  return {
    dir,
    netns,
    address,
    socket,
    cgroupParent: `${cgroup}/pods`,
    get containerd() {
      return containerd;
    },
    configure,
    restartContainerd: (command) => {
      containerd = start(command);
    },
    ctr,
    spawn: (command, args, options) =>
      spawn("nsenter", enter(command, args), { stdio: ["pipe", "pipe", options?.stderr ?? "inherit"] }),
    run: (command, ...args) => sh("nsenter", ...enter(command, args)),
    destroy: () => destroy({ dir, netns, link, containerd, socket, cgroupParent: cgroup }),
  };
}

function testConflist(dir: string, subnet: string): string {
  const ipam = {
    type: "host-local",
    dataDir: `${dir}/ipam`,
    ranges: [[{ subnet }]],
    routes: [{ dst: "0.0.0.0/0" }],
  };
  const bridge = { type: "bridge", bridge: "cni0", isGateway: true, ipMasq: false, hairpinMode: true, ipam };
  const portmap = { type: "portmap", capabilities: { portMappings: true }, snat: true };
  return JSON.stringify({ cniVersion: "0.4.0", name: "pods", plugins: [bridge, portmap] });
}

function destroy(host: {
  dir: string;
  netns: string;
  link: string;
  containerd: ChildProcess;
  socket: string;
  cgroupParent: string;
}): void {
  // Kill all processes in the host's cgroup, and containerd and its shims, whose arguments contain the host's
  // directory.
  host.containerd.kill("SIGKILL");
  for (const pid of processesOf(host)) tryTo(() => process.kill(pid, "SIGKILL"));
  for (let round = 0; round < 20 && processesOf(host).length > 0; round++) sh("sleep", "0.1");
  const mounts = readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "")
    .filter((path) => path.startsWith(`${host.dir}/`))
    .toSorted((a, b) => b.length - a.length);
  for (const mount of mounts) tryTo(() => sh("umount", "-l", mount));
  tryTo(() => sh("ip", "netns", "del", host.netns));
  tryTo(() => sh("ip", "link", "del", host.link));
  rmSync(host.dir, { recursive: true, force: true });
  tryTo(() =>
    sh(
      "sh",
      "-c",
      `find /sys/fs/cgroup -depth -type d \\( -path '*${host.cgroupParent}*' -o -name trireme-test \\) -exec rmdir {} \\; 2>/dev/null || true`,
    ),
  );
}

function processesOf(host: { dir: string; cgroupParent: string }): number[] {
  const out: number[] = [];
  for (const entry of sh("ls", "/proc")
    .split("\n")
    .filter((name) => /^\d+$/.test(name))) {
    try {
      const isOwn =
        readFileSync(`/proc/${entry}/cgroup`, "utf8").includes(`${host.cgroupParent}/`) ||
        readFileSync(`/proc/${entry}/cmdline`, "utf8").includes(`${host.dir}/`);
      if (isOwn && Number(entry) !== process.pid) out.push(Number(entry));
    } catch {
      continue; // The process exited.
    }
  }
  return out;
}

function tryTo(action: () => unknown): void {
  try {
    action();
  } catch (error) {
    if (process.env["DEBUG"] !== undefined) console.error(String(error));
  }
}
