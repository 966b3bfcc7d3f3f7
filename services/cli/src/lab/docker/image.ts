import { createHash } from "node:crypto";
import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { RUNTIME_PARTS, runtimeFiles } from "@trireme/machine";
import { tryProgram } from "@trireme/system";
import { pack } from "tar-stream";
import { cliError } from "../../shared/errors/problem.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { installedRelease } from "../../shared/host/release.ts";
import type { Progress } from "../../shared/progress.ts";
import { BACKUP_PROGRAMS, debianPackages, distributionPrograms } from "../../checkout/packages.ts";
import { pinnedNodeVersion, provideRuntime } from "../../checkout/runtime.ts";
import { INSIDE, docker, proxyVariables } from "./container.ts";

/** `runtime` is the folder of the pinned runtime. */
function packagesFor(runtime: string | undefined): string[] {
  const programs = distributionPrograms(runtime !== undefined);
  if (runtime === undefined || !existsSync(`${runtime}/${RUNTIME_PARTS.backup}`)) programs.push(...BACKUP_PROGRAMS);
  const others = debianPackages([...programs, "mkfs.ext4", "mount", "rsync", "slirp4netns"]);
  return [...others, "kmod", "libseccomp2", "tini"];
}

/** Returns the folder that has the files of an architecture. The test kit has one for each. */
function treeOf(arch: string): string {
  const own = join(repoRoot(), `linux-${arch}`);
  return existsSync(own) ? own : repoRoot();
}

/** Returns the folder of the pinned runtime for the engine, or undefined if the image gets Debian's. */
function findRuntime(arch: string): string | undefined {
  if (process.env.TRIREME_RUNTIME === "system") return undefined;
  const tree = treeOf(arch);
  const isRelease = tree !== repoRoot() || installedRelease()?.arch === arch;
  const folder = join(tree, isRelease ? "runtime" : `.tools/runtime-${arch}`);
  return existsSync(`${folder}/pins.json`) ? folder : undefined;
}

/** The lines of a failed build that are shown. */
const LOG_LINES = 15;

/** Returns the files of the build context, by name. */
function readContext(arch: string): [name: string, content: Buffer][] {
  const built = (root: string, ...patterns: string[]): [string, string][] =>
    globSync(patterns, { cwd: join(root, ".build") })
      .toSorted()
      .map((file) => [`root${INSIDE.bundles}/${file}`, join(root, ".build", file)]);
  const hosts = join(repoRoot(), "deploy/images/hosts");
  const sources: [string, string][] = [
    ["Dockerfile", `${hosts}/local.Dockerfile`],
    ["root/usr/local/bin/start-host", `${hosts}/start.sh`],
    ["root/usr/local/bin/tri", `${hosts}/tri.sh`],
    ...built(repoRoot(), "*.{js,mjs}", "cli/*.mjs", "ui/**/*.*"),
    ...built(treeOf(arch), "patroni/images.{tar,txt}"),
  ];
  return sources.map(([name, source]) => [name, readFileSync(source)]);
}

/** Builds the container's image unless it exists, and returns its name. The tag is a digest of the inputs. */
export async function ensureImage(repository: string, progress: Progress): Promise<string> {
  const base = process.env.TRIREME_BASE_IMAGE || `node:${pinnedNodeVersion()}-bookworm-slim`;
  const [arch = ""] = await docker("version", "--format={{.Server.Arch}}");
  const files = readContext(arch);
  await provideRuntime(progress, { withBackup: true, arch });
  const runtime = findRuntime(arch);
  const digest = createHash("sha256").update(base);
  const lists = runtime === undefined ? [] : Object.values(RUNTIME_PARTS).map((name) => `${runtime}/${name}`);
  for (const path of lists.filter(existsSync)) digest.update(readFileSync(path));
  // images.txt has the digest of its archive.
  for (const [name, content] of files) if (!name.endsWith(".tar")) digest.update(name).update(content);
  const image = `${repository}:${digest.digest("hex").slice(0, 12)}`;
  if ((await listImages(repository)).includes(image)) return image;

  for (const name of runtime === undefined ? [] : runtimeFiles(runtime))
    files.push([`root${INSIDE.runtime}/${name}`, readFileSync(`${runtime}/${name}`)]);
  const context = pack();
  for (const [name, content] of files) context.entry({ name, mode: 0o755 }, content);
  context.finalize();
  const packages = packagesFor(runtime).join(" ");
  const args = [`PACKAGES=${packages}`, `BASE=${base}`, ...proxyVariables().usable];
  const command = ["docker", "build", "--force-rm", `--tag=${image}`, ...args.map((one) => `--build-arg=${one}`), "-"];
  await progress.step("docker build", async () => {
    const { code, stdout, stderr } = await tryProgram(command, { input: Readable.from(context) });
    if (code === 0) return;
    for (const line of `${stdout}${stderr}`.trim().split("\n").slice(-LOG_LINES)) progress.note(line);
    throw cliError("setup-failed", "failed to build the image of the cluster's container; the output is above", {
      place: "docker build",
      fix:
        "let Docker reach its registry and Debian's mirror, or set TRIREME_BASE_IMAGE (see docs/reference/docker.md); " +
        "`--driver loopback` runs the servers without it",
    });
  });
  return image;
}

function listImages(repository: string): Promise<string[]> {
  return docker("images", "--format={{.Repository}}:{{.Tag}}", repository);
}

/** Removes the images of a cluster, other than `kept`. */
export async function removeImages(repository: string, kept?: string): Promise<void> {
  const others = (await listImages(repository)).filter((image) => image !== kept);
  if (others.length > 0) await docker("rmi", ...others);
}
