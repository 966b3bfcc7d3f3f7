import { rmSync } from "node:fs";
import { type FileHandle, mkdtemp, open, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import type { Build } from "@trireme/compose";
import { runProgram, tryProgram } from "@trireme/system";
import { shownPlace } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { exportNewLayers } from "../images/docker-layers.ts";
import { type ArchivedImage, ImageArchive, checkArchitecture } from "../images/image-archive.ts";
import type { ImageApi } from "../images/image-api.ts";
import { onInterrupt } from "../../shared/interrupt.ts";
import { type Progress, isVerbose } from "../../shared/progress.ts";

const BUILDERS = ["docker", "podman", "buildah"] as const;
type Builder = (typeof BUILDERS)[number];

/** Returns the first builder that works. Docker may be installed without a running daemon. */
async function findBuilder(build: Build): Promise<Builder> {
  const reasons: string[] = [];
  for (const builder of BUILDERS) {
    try {
      // `docker info` would start each plugin.
      const { code, stderr } = await tryProgram([builder, builder === "docker" ? "version" : "info"]);
      if (code === 0) return builder;
      reasons.push(`${builder} fails (${stderr.trim().split("\n")[0]})`);
    } catch (thrown) {
      if ((errorFrom(thrown).cause as NodeJS.ErrnoException | undefined)?.code !== "ENOENT") throw thrown;
      reasons.push(`${builder} is not installed`);
    }
  }
  throw cliError("missing-program", `cannot build the image of ${build.service}: ${reasons.join(", ")}`, {
    place: shownPlace(build.place),
    fix: "install one of them (`apt-get install buildah`), or send the image with `tri image push NAME` and add --no-build",
  });
}

/** One run of the builder, for all services whose builds differ only in the name of the image. */
export interface SharedBuild extends Build {
  readonly images: readonly string[];
}

/**
 * Merges equal builds, in the order of the file. Unless a node has the architecture `own` of this machine, a build
 * without a platform gets that of the first node. Pure.
 */
export function planBuilds(builds: readonly Build[], nodes: readonly string[], own: string): SharedBuild[] {
  const platform = nodes.length === 0 || nodes.includes(own) ? [] : [`--platform=linux/${nodes[0]}`];
  const recipeOf = (one: Build): string =>
    JSON.stringify([one.context, one.dockerfile, one.dockerfileInline, one.flags]);
  return [...Map.groupBy(builds, recipeOf).values()].map((same) => {
    const { flags } = same[0]!;
    return {
      ...same[0]!,
      service: same.map(({ service }) => service).join(", "),
      images: [...new Set(same.map(({ image }) => image))],
      flags: flags.some((flag) => flag.startsWith("--platform=")) ? flags : [...flags, ...platform],
    };
  });
}

/**
 * Builds images for nodes of these architectures, and pushes them under their names in the compose file. Returns the
 * digest of each name.
 */
export async function buildForProject(
  api: ImageApi,
  builds: readonly Build[],
  architectures: readonly string[],
  progress: Progress,
): Promise<Map<string, string>> {
  const digests = new Map<string, string>();
  if (builds.length === 0) return digests;
  if (architectures.length === 0) throw new TriremeError("ServiceUnavailable", "cannot push: the cluster has no nodes");
  const builder = await findBuilder(builds[0]!);
  for (const build of planBuilds(builds, architectures, process.arch === "x64" ? "amd64" : process.arch)) {
    const digest = await buildImage(builder, build, architectures, progress, api);
    for (const name of build.images) digests.set(name, digest);
  }
  return digests;
}

async function buildImage(
  builder: Builder,
  build: SharedBuild,
  architectures: readonly string[],
  progress: Progress,
  api: ImageApi,
): Promise<string> {
  const { dockerfileInline, images, place, service } = build;
  // Without a tag, `docker save` exports all images of the repository.
  const name = /:[^/]+$/.test(build.image) ? build.image : `${build.image}:latest`;
  const dir = await mkdtemp(join(tmpdir(), "tri-build-"));
  using _cleanup = onInterrupt(() => rmSync(dir, { recursive: true, force: true }));
  let layers: FileHandle | undefined;
  let archive: ImageArchive | undefined;
  const exportImage = async (): Promise<ArchivedImage> => {
    layers = await open(join(dir, "layers.tar"), "w+");
    try {
      if (builder === "docker") return await exportNewLayers(name, layers, { api, architectures, dir });
    } catch (thrown) {
      if (isVerbose()) progress.note(`exporting all layers of ${name}: ${errorFrom(thrown).message}`);
    }
    const path = join(dir, "image.tar");
    const save = builder === "buildah" ? ["push", name, `docker-archive:${path}`] : ["save", "-o", path, name];
    await runProgram([builder, ...save]);
    archive = await ImageArchive.open(path);
    const [image] = await archive.images(architectures);
    if (image === undefined) throw cliError("invalid-archive", `${builder} exported no image`, { place });
    return image;
  };
  try {
    const dockerfile = dockerfileInline === undefined ? build.dockerfile : join(dir, "Dockerfile");
    if (dockerfileInline !== undefined) await writeFile(join(dir, "Dockerfile"), dockerfileInline);
    await progress.step(`build ${service} with ${builder}`, () =>
      runBuilder(builder, { ...build, dockerfile }, dir, progress),
    );
    const image = await progress.step(`export ${service}`, exportImage);
    checkArchitecture(image.architecture, architectures);
    await progress.step(`push ${service}`, () => api.push(image, images, progress));
    return image.manifest.digest;
  } finally {
    await archive?.close();
    await layers?.close();
    await rm(dir, { recursive: true, force: true });
  }
}

/** `cwd` must not be the project's folder, where a link with the name of a URL would take the place of that URL. */
async function runBuilder(builder: Builder, build: SharedBuild, cwd: string, progress: Progress): Promise<void> {
  const { service, images, dockerfile, flags, context, place } = build;
  // Buildah has no cache by default, so every build would produce another image.
  const cache = builder === "buildah" ? ["--layers"] : [];
  const file = dockerfile === undefined ? [] : [`--file=${dockerfile}`];
  // The default format of podman and buildah, OCI, has no HEALTHCHECK.
  const format = builder === "docker" ? [] : ["--format=docker"];
  // Another builder than the engine's keeps its result, and the name would still refer to an earlier image.
  const load = builder === "docker" && process.env["BUILDX_BUILDER"] ? ["--load"] : [];
  // A later build may start from any of these names.
  const tags = images.map((image) => `--tag=${image}`);
  const args = ["build", ...cache, ...format, ...load, ...tags, ...file, ...flags, context];
  const onLine = (line: string): void => progress.note(`${service} | ${line}`);
  const { code, stderr } = await tryProgram([builder, ...args], { cwd, onLine });
  const lastError = stderr
    .trimEnd()
    .split(/[\r\n]/)
    .at(-1);
  if (code !== 0)
    throw cliError("build-failed", `${builder} failed to build ${service}: ${lastError}`, { place: shownPlace(place) });
}
