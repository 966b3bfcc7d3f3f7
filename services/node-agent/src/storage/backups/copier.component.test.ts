import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { mapFile } from "../../../testing/map-file.ts";
import { removeTree } from "../volumes/mounts.ts";
import { Copier } from "./copier.ts";
import { mappedFiles } from "./mappings.ts";

const { signal } = new AbortController();
let work = "";
const sh = (script: string): string => execFileSync("bash", ["-ec", script], { cwd: work, encoding: "utf8" });
const differences = (): string => sh("rsync -naicHAX --modify-window=-1 --delete v staging/data/");

beforeEach(() => {
  work = mkdtempSync(join(tmpdir(), "trireme-copier-"));
  onTestFinished(() => removeTree(work));
});

function start(bytes = 0): Copier {
  sh("mkdir -p staging/data");
  const descriptor = openSync(join(work, "v"), "r");
  const copier = new Copier({ path: join(work, "v"), descriptor }, join(work, "staging"), { bytes, inodes: 0 });
  onTestFinished(() => copier.close().then(() => closeSync(descriptor)));
  return copier;
}

/** Returns a time that separates the ctimes of earlier and later writes. */
async function mark(): Promise<number> {
  const at = Date.now() + 1;
  await sleep(25);
  return at;
}

/** Copies with all files settled. */
async function copy(copier: Copier): Promise<void> {
  const at = await mark();
  await copier.request({ type: "flush" }, signal);
  expect(await copier.request({ type: "copy", since: at, frozen: { at, mapped: [] } }, signal)).not.toHaveProperty(
    "changed",
  );
}

it("follows every kind of change, and writes through no link", async () => {
  const python = (call: string): string => `/usr/bin/python3 -c "import os; [os.${call} for p in ('a', 'a/f')]"`;
  sh(`mkdir -p v/{a,b}/sub; cd v; echo 1 >a/f; echo 2 >b/f; touch -r a/f b/f; echo 3 >$'\\xff\\n'; echo 4 >'#c'
      mkfifo fifo; ln -s b link; echo 5 >one; ln one two; truncate -s 20M sparse; head -c 2M /dev/urandom >large`);
  const copier = start();
  for (const change of [
    python("setxattr(p, 'user.k', b'v')"),
    python("removexattr(p, 'user.k')"),
    "mv a c; mv b a; mv c b",
    "echo 9 >a/f; touch -r b/f a/f",
    "rm two; echo 6 >two",
    "ln one a/sub/three; chown 7:8 one; chmod 4750 one",
    "rm link; mkdir link; echo 7 >link/f",
    "rm -r a fifo $'\\xff\\n'; ln -s b a; echo >fifo",
    "echo x | dd of=large bs=1 seek=999999 conv=notrunc status=none; truncate -s -5 large",
  ]) {
    sh(`cd v; ${change}`);
    await copy(copier);
    expect(differences(), change).toBe("");
  }
  expect(statSync(join(work, "staging/data/v/sparse")).blocks).toBe(0);
  expect((await copier.request({ type: "check", since: 0 }, signal)).bytes).toBeLessThan(3 * 2 ** 20);
});

it("trusts only the index of a copier that has finished", async () => {
  sh("echo 1 >v");
  const first = start();
  await copy(first);
  await first.request({ type: "saveIndex" }, signal);
  await copy(start());
  sh("echo 2 >staging/data/v");
  await copy(start());
  expect(differences()).toBe("");
});

it.each(["the disk", "tmpfs"])(
  "finds a write to a dirty mapped page on %s, after the mapping has ended",
  async (kind) => {
    sh(`mkdir v; ${kind === "tmpfs" ? "mount -t tmpfs -o size=1m none v;" : ""} echo 0 >v/f`);
    const copier = start();
    const mapping = mapFile(join(work, "v/f"));
    await mapping.write("1");
    await copy(copier);
    await mapping.write("2");
    await mapping.end();
    await copy(copier);
    expect(sh("cat staging/data/v/f")).toBe("2\n");
  },
);

it("reports a write or a mapping of a process that is not frozen", async () => {
  sh("mkdir v; echo 0 >v/f");
  const copier = start();
  const mapping = mapFile(join(work, "v/f"));
  const since = await mark();
  const changed = async (at: number, ...frozen: number[]): Promise<string | undefined> => {
    const mapped = await mappedFiles(() => new Set(frozen));
    return (await copier.request({ type: "copy", since, frozen: { at, mapped } }, signal)).changed;
  };
  await mapping.write("1");
  expect(await changed(since, mapping.pid)).toBe("v/f");
  expect(await changed(await mark())).toBe("v/f");
  expect(await changed(await mark(), mapping.pid)).toBeUndefined();
});

it("finds a mapping although an earlier process has 19 MB of lines in its maps", async () => {
  const script = `
import ctypes, os
for _ in range(15): os.mkdir("x" * 250); os.chdir("x" * 250)
fd = os.open("f", os.O_RDWR | os.O_CREAT)
for _ in range(5000): ctypes.CDLL(None).mmap(None, ctypes.c_size_t(1), 3, 1, fd, ctypes.c_long(0))
os.write(1, b"."); os.read(0, 1)`;
  const flood = spawn("/usr/bin/python3", ["-c", script], { cwd: work });
  onTestFinished(() => void flood.stdin.end());
  await once(flood.stdout, "data");
  sh("echo 0 >f");
  await mapFile(join(work, "f")).write("1");
  const { dev, ino } = statSync(join(work, "f"));
  expect(await mappedFiles(() => new Set())).toContain(`${dev}:${ino}`);
});

it("stops at the reserve of the disk", async () => {
  sh("mkdir v staging; mount -t tmpfs -o size=8m none staging; head -c 6M /dev/urandom >v/f");
  const copier = start(4 * 2 ** 20);
  await expect(copy(copier)).rejects.toThrow("no space left");
  expect(copier.isOutOfSpace).toBe(true);
});

it("copies a change of a large file that is not settled at the pause", async () => {
  sh("mkdir v; head -c 3M /dev/zero >v/f");
  const copier = start();
  await copy(copier);
  const since = await mark();
  sh("echo x | dd of=v/f conv=notrunc status=none");
  await copier.request({ type: "copy", since, frozen: { at: await mark(), mapped: [] } }, signal);
  expect(differences()).toBe("");
});
