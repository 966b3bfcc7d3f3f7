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
  const others = debianPackages([...programs, "mount", "rsync", "slirp4netns"]);
  return [...others, "kmod", "libseccomp2", "tini"];
}

/** Returns the folder of the pinned runtime for the engine, or undefined if the image gets Debian's. */
async function findRuntime(): Promise<string | undefined> {
  if (process.env.TRIREME_RUNTIME === "system") return undefined;
  const [arch] = await docker("version", "--format={{.Server.Arch}}");
  const folder = join(repoRoot(), installedRelease()?.arch === arch ? "runtime" : `.tools/runtime-${arch}`);
  return existsSync(`${folder}/pins.json`) ? folder : undefined;
}

/** The lines of a failed build that are shown. */
const LOG_LINES = 15;

/** Returns the files of the build context, by name. */
function readContext(): [name: string, content: Buffer][] {
  const patterns = ["*.{js,mjs}", "cli/*.mjs", "ui/**/*.*", "patroni/images.{tar,txt}"];
  const bundles = globSync(patterns, { cwd: join(repoRoot(), ".build") }).toSorted();
  const sources = {
    Dockerfile: "deploy/images/hosts/local.Dockerfile",
    "root/usr/local/bin/start-host": "deploy/images/hosts/start.sh",
    "root/usr/local/bin/tri": "deploy/images/hosts/tri.sh",
    ...Object.fromEntries(bundles.map((file) => [`root${INSIDE.bundles}/${file}`, `.build/${file}`])),
  };
  return Object.entries(sources).map(([name, source]) => [name, readFileSync(join(repoRoot(), source))]);
}

/** Builds the container's image unless it exists, and returns its name. The tag is a digest of the inputs. */
export async function ensureImage(repository: string, progress: Progress): Promise<string> {
  const base = process.env.TRIREME_BASE_IMAGE || `node:${pinnedNodeVersion()}-bookworm-slim`;
  const files = readContext();
  await provideRuntime(progress, { withBackup: true });
  const runtime = await findRuntime();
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
