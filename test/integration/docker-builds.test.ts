/** Goal: a build pushes the image that Docker has just built, and reads only new layers. Method: real engines. */
import { hash } from "node:crypto";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Build } from "@trireme/compose";
import { runProgram, tryProgram } from "@trireme/system";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import type { ImageApi } from "../../services/cli/src/projects/images/image-api.ts";
import type { ArchivedImage } from "../../services/cli/src/projects/images/image-archive.ts";
import { buildForProject } from "../../services/cli/src/projects/project/build.ts";
import { createProgress } from "../../services/cli/src/shared/progress.ts";
import { containerdStore } from "../containers/containerd-store.ts";
import { startPrivateEngine } from "../containers/engine.ts";
import { ROOT } from "../runner/files.ts";

/** The layers have links, long names, empty and deleted files, and a replaced folder. */
const DOCKERFILE = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "/bin"]
RUN mkdir /d && echo a >/d/a && ln -s a /d/b && touch /empty && echo c >"/\u00E4 ${"long".repeat(50)}"
RUN rm -r /d /bin/ls && mkdir /d && echo e >/d/e
VOLUME /d
COPY source /source
`;

let dir: string;
/** The sizes of the blobs in the cluster. */
let stored: Record<string, number>;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "trireme-builds-"));
  stored = {};
  writeFileSync(join(dir, "Dockerfile"), DOCKERFILE);
  copyFileSync("/bin/busybox", join(dir, "busybox"));
});

afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(dir, { recursive: true });
});

const docker = async (...args: string[]): Promise<string> => (await runProgram(["docker", ...args])).trim();
const inspect = (field: string): Promise<string> => docker("image", "inspect", `--format={{${field}}}`, "web");

async function startEngine(settings: object, setup?: string): Promise<void> {
  const engine = await startPrivateEngine(`${dir}-engine`, settings, setup);
  onTestFinished(() => engine.stop());
  vi.stubEnv("DOCKER_HOST", engine.url);
}

/** Returns the digest of the image's configuration. In the containerd store, the image's ID is another one. */
async function builtConfig(): Promise<string> {
  const manifest = await runProgram(["sh", "-c", "docker save web:latest | tar -xO manifest.json"]);
  return `sha256:${/"Config":"[^"]*?(\w{64})/.exec(manifest)![1]}`;
}

/** Returns the digest of the pushed image, and the number of layers that were exported. */
async function build(source: string, sizes = async () => stored) {
  writeFileSync(join(dir, "source"), source);
  let exported = 0;
  const push = async ({ config, layers }: ArchivedImage): Promise<void> => {
    expect(config.digest).toBe(await builtConfig());
    for (const blob of [config, ...layers]) {
      const content = await blob.read(0, blob.size).catch(() => undefined);
      if (content === undefined && blob.digest in stored) continue;
      expect(`sha256:${hash("sha256", content!)}`).toBe(blob.digest);
      stored[blob.digest] = blob.size;
      if (blob !== config) exported += 1;
    }
  };
  const place = { file: "compose.yaml", line: 1, column: 1 };
  const web = { service: "web", image: "web", context: dir, flags: ["--network=none"], place } as unknown as Build;
  const progress = createProgress(() => {});
  const digests = await buildForProject({ sizes, push } as unknown as ImageApi, [web], ["amd64", "arm64"], progress);
  return { digest: digests.get("web"), exported };
}

it("exports only the layers that the cluster lacks, as the image that docker save writes", async () => {
  await startEngine({ "storage-driver": "overlay2" });
  const first = await build("1");
  expect(await build("1")).toEqual({ ...first, exported: 0 });
  expect(await build("1", () => Promise.reject(new Error("use docker save")))).toEqual(first);
  expect(await build("2")).toMatchObject({ exported: 1 });
  const base = await inspect("index .RootFS.Layers 0");
  stored = { [base]: stored[base]! };
  expect(await build("2")).toMatchObject({ exported: 4 });

  stored = {};
  writeFileSync(join(await inspect(".GraphDriver.Data.UpperDir"), "source"), "3");
  await expect(build("2")).rejects.toThrow("docker save");
  expect(await docker("ps", "--all", "--quiet")).toBe("");
  expect(await docker("volume", "ls", "--quiet")).toBe("");
});

it.each(["its own", "the system's"])("exports only new layers from the store of %s containerd", async (owner) => {
  const { env, settings, setup } = await containerdStore();
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  // These plugins would write to /etc and /opt.
  const config = 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n';
  writeFileSync(join(dir, "containerd.toml"), config);
  const system = `containerd --config ${dir}/containerd.toml &
    until [ -S /run/containerd/containerd.sock ]; do sleep 0.1; done`;
  await startEngine(settings, `${setup}; mount -t tmpfs tmpfs /var/lib; ${owner === "its own" ? ":" : system}`);

  // Each image keeps a tag of its own. Otherwise containerd may collect the snapshots of the replaced image while
  // BuildKit unpacks the next one onto them, which fails about one `docker build` in a hundred (moby/buildkit#6521).
  let builds = 0;
  const buildAndKeep: typeof build = async (...args) => {
    const built = await build(...args);
    builds += 1;
    await docker("tag", "web", `kept:${builds}`);
    return built;
  };

  const first = await buildAndKeep("1");
  expect(first.exported).toBe(5);
  expect(await buildAndKeep("1")).toEqual({ ...first, exported: 0 });
  expect(await buildAndKeep("1", () => Promise.reject(new Error("use docker save")))).toEqual(first);
  expect(await buildAndKeep("2")).toMatchObject({ exported: 1 });
  expect(await docker("ps", "--all", "--quiet")).toBe("");
  expect(await docker("volume", "ls", "--quiet")).toBe("");
});

it("exports the whole image from another store, and none of its other tags", async () => {
  await startEngine({ "storage-driver": "vfs" });
  for (const source of ["1", "2", "3", "4"]) {
    expect(await build(source)).toMatchObject({ exported: 5 });
    await docker("tag", "web", `web:${source}`);
  }
});

it("leaves no container, volume or file after an interrupted export", async () => {
  await startEngine({ "storage-driver": "overlay2" });
  writeFileSync(join(dir, "source"), "1");
  const interrupting = '#!/bin/sh\n[ "$1" != cp ] || kill -INT 0\nPATH=${PATH#*:} exec docker "$@"\n';
  writeFileSync(join(dir, "docker"), interrupting, { mode: 0o755 });
  const env = { ...process.env, PATH: `${dir}:${process.env["PATH"]}`, TMPDIR: join(dir, "tmp") };
  mkdirSync(env.TMPDIR);
  const input = `
    import { buildForProject } from "./services/cli/src/projects/project/build.ts";
    const web = { service: "web", image: "web", context: "${dir}", flags: ["--network=none"] };
    const progress = { note() {}, step: (name, work) => work() };
    await buildForProject({ sizes: () => ({}) }, [web], ["amd64", "arm64"], progress);`;
  expect(await tryProgram([process.execPath], { cwd: ROOT, detached: true, env, input })).toMatchObject({ code: 130 });
  expect(await docker("ps", "--all", "--quiet")).toBe("");
  expect(await docker("volume", "ls", "--quiet")).toBe("");
  expect(readdirSync(env.TMPDIR)).toEqual([]);
});
