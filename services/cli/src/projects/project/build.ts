import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorFrom } from "@trireme/base";
import type { Build } from "@trireme/compose";
import { runProgram, tryProgram } from "@trireme/system";
import { shownPlace } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { withArchivedImages } from "../images/push-archive.ts";
import type { ImageApi } from "../images/image-api.ts";
import type { Progress } from "../../shared/progress.ts";

const BUILDERS = ["docker", "podman", "buildah"] as const;
type Builder = (typeof BUILDERS)[number];

/** Returns the first builder that works. Docker may be installed without a running daemon. */
async function findBuilder(build: Build): Promise<Builder> {
  const reasons: string[] = [];
  for (const builder of BUILDERS) {
    try {
      const { code, stderr } = await tryProgram([builder, "info"]);
      if (code === 0) return builder;
      reasons.push(`${builder} fails (${stderr.trim().split("\n")[0]})`);
    } catch (thrown) {
      if ((errorFrom(thrown).cause as NodeJS.ErrnoException | undefined)?.code !== "ENOENT") throw thrown;
      reasons.push(`${builder} is not installed`);
    }
  }
  throw cliError("missing-program", `cannot build the image of ${build.service}: ${reasons.join(", ")}`, {
    place: shownPlace(build.place),
    fix: "install one of them (`apt-get install buildah`), or send the image with `tri image push` and add --no-build",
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

/** Builds images for nodes of these architectures, and pushes them under their names in the compose file. */
export async function buildForProject(
  api: ImageApi,
  builds: readonly Build[],
  architectures: readonly string[],
  progress: Progress,
): Promise<void> {
  if (builds.length === 0) return;
  const builder = await findBuilder(builds[0]!);
  for (const build of planBuilds(builds, architectures, process.arch === "x64" ? "amd64" : process.arch)) {
    await progress.step(`build ${build.service} with ${builder}`, () =>
      buildImage(builder, build, architectures, progress, api),
    );
  }
}

async function buildImage(
  builder: Builder,
  build: SharedBuild,
  architectures: readonly string[],
  progress: Progress,
  api: ImageApi,
): Promise<void> {
  const dir = await mkdtemp(join(tmpdir(), "tri-build-"));
  try {
    const archive = join(dir, "image.tar");
    const dockerfile = build.dockerfileInline === undefined ? build.dockerfile : join(dir, "Dockerfile");
    if (build.dockerfileInline !== undefined) await writeFile(join(dir, "Dockerfile"), build.dockerfileInline);
    await runBuilder(builder, { ...build, dockerfile }, dir, progress);
    const save =
      builder === "buildah" ? ["push", build.image, `docker-archive:${archive}`] : ["save", "-o", archive, build.image];
    await runProgram([builder, ...save]);
    await withArchivedImages(archive, architectures, async ([image]) => {
      if (image === undefined)
        throw cliError("invalid-archive", `${builder} exported no image`, { place: build.place });
      for (const name of build.images) await api.push(image, name, progress);
    });
  } finally {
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
  // A later build may start from any of these names.
  const tags = images.map((image) => `--tag=${image}`);
  const args = ["build", ...cache, ...format, ...tags, ...file, ...flags, context];
  const onLine = (line: string): void => progress.note(`${service} | ${line}`);
  const { code, stderr } = await tryProgram([builder, ...args], { cwd, onLine });
  const lastError = stderr
    .trimEnd()
    .split(/[\r\n]/)
    .at(-1);
  if (code !== 0)
    throw cliError("build-failed", `${builder} failed to build ${service}: ${lastError}`, { place: shownPlace(place) });
}
