import { execFileSync, spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it, vi } from "vitest";
import { findBusybox } from "./busybox.ts";
import { packImages } from "./image.ts";
import { pauseBinary, pauseImage } from "./pause.ts";
import { packTar } from "./tar.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-images-"));
afterAll(() => rmSync(dir, { recursive: true }));

function extract(archive: Buffer): string {
  const into = mkdtempSync(join(dir, "x-"));
  execFileSync("tar", ["-x", "-C", into], { input: archive });
  return into;
}

it("reads the applets that busybox lists", () => {
  const { content, applets } = findBusybox();
  writeFileSync(join(dir, "busybox"), content, { mode: 0o755 });
  const listed = execFileSync(join(dir, "busybox"), ["--list"], { encoding: "utf8" }).trim().split("\n");
  expect(applets).toEqual(listed.filter((name) => name !== "busybox"));
});

describe("packTar", () => {
  it("writes archives that tar reads: files, modes, directories, links", async () => {
    const archive = await packTar([
      { type: "directory", path: "bin", mode: 0o755 },
      { type: "file", path: "bin/run", content: Buffer.from("#!/bin/sh\n"), mode: 0o755 },
      { type: "symlink", path: "bin/alias", target: "run" },
      { type: "file", path: "empty", content: new Uint8Array() },
      { type: "file", path: "block", content: Buffer.alloc(512, 1) },
    ]);
    const listed = execFileSync("tar", ["-tv"], { input: archive, encoding: "utf8" }).split("\n");
    expect(listed.map((line) => line.replace(/\s+\S+\s+1970-01-01 \S+/, ""))).toEqual([
      "drwxr-xr-x root/root bin/",
      "-rwxr-xr-x root/root bin/run",
      "lrwxrwxrwx root/root bin/alias -> run",
      "-rw-r--r-- root/root empty",
      "-rw-r--r-- root/root block",
      "",
    ]);
    expect(readFileSync(join(extract(archive), "block"))).toEqual(Buffer.alloc(512, 1));
  });

  it("splits a long path into prefix and name", async () => {
    const path = `${"d/".repeat(40)}${"f".repeat(90)}`;
    const archive = await packTar([{ type: "file", path, content: Buffer.from("deep") }]);
    expect(readFileSync(join(extract(archive), path), "utf8")).toBe("deep");
  });

  it("keeps a name that does not fit into the header", async () => {
    const path = "a".repeat(101);
    const archive = await packTar([{ type: "file", path, content: Buffer.from("long") }]);
    expect(readFileSync(join(extract(archive), path), "utf8")).toBe("long");
  });
});

describe("packImages", () => {
  it("describes each image in Docker's and OCI's format with the same blobs", async () => {
    const image = { ...(await pauseImage("x64")), name: "trireme.local/pause:2" };
    const root = extract(await packImages([await pauseImage("x64"), image], "x64"));
    const json = (path: string): unknown => JSON.parse(readFileSync(join(root, path), "utf8"));
    const docker = json("manifest.json") as { RepoTags: string[]; Config: string; Layers: string[] }[];
    expect(docker.map((entry) => entry.RepoTags)).toEqual([["trireme.local/pause:1"], ["trireme.local/pause:2"]]);
    const index = json("index.json") as { manifests: { digest: string; size: number; annotations: object }[] };
    for (const { digest, size } of index.manifests) {
      const content = readFileSync(join(root, "blobs/sha256", digest.slice(7)));
      expect(content.length).toBe(size);
      expect(createHash("sha256").update(content).digest("hex")).toBe(digest.slice(7));
    }
    const config = json(docker[0]?.Config ?? "") as { architecture: string; rootfs: { diff_ids: string[] } };
    expect(config.architecture).toBe("amd64");
    expect(`blobs/sha256/${config.rootfs.diff_ids[0]?.slice(7)}`).toBe(docker[0]?.Layers[0]);
  });

  it("is deterministic", async () => {
    expect(await packImages([await pauseImage("x64")], "x64")).toEqual(
      await packImages([await pauseImage("x64")], "x64"),
    );
  });
});

describe("pauseBinary", () => {
  it("waits until it is killed", () => {
    const path = join(dir, "pause");
    writeFileSync(path, pauseBinary(process.arch));
    chmodSync(path, 0o755);
    const result = spawnSync(path, { timeout: 300, killSignal: "SIGKILL" });
    expect(result.signal).toBe("SIGKILL");
    expect((result.error as NodeJS.ErrnoException | undefined)?.code).toBe("ETIMEDOUT");
  });

  it("ignores SIGCHLD, so that orphans leave no zombies", async () => {
    const path = join(dir, "pause-reaper");
    writeFileSync(path, pauseBinary(process.arch), { mode: 0o755 });
    const child = spawn(path);
    try {
      const ignored = (): bigint => {
        const status = readFileSync(`/proc/${child.pid}/status`, "utf8");
        return BigInt(`0x${/^SigIgn:\t(\w+)$/m.exec(status)?.[1] ?? "0"}`);
      };
      await vi.waitFor(() => expect(ignored() & (1n << 16n)).not.toBe(0n), { timeout: 10_000 });
    } finally {
      child.kill("SIGKILL");
    }
  });

  it("reports the supported architectures", () => {
    expect(() => pauseBinary("mips")).toThrow("no pause program for mips, only for x64, arm64");
  });
});
