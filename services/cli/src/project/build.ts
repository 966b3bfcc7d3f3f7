import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorFrom } from "@trireme/base";
import type { Build } from "@trireme/compose";
import { runProgram, tryProgram } from "@trireme/system";
import { shownPlace } from "../compose/read.ts";
import { cliError } from "../errors/problem.ts";
import { withArchivedImages } from "../images/push-archive.ts";
import type { ImageApi } from "../images/image-api.ts";
import type { ArchivedImage } from "../images/image-archive.ts";
import type { Progress } from "../progress.ts";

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

/** Builds images and pushes them for the project, under their names in the compose file. */
export async function buildForProject(api: ImageApi, builds: readonly Build[], progress: Progress): Promise<void> {
  if (builds.length === 0) return;
  const { architectures } = await api.list();
  await buildAll(builds, architectures, progress, (image, build) => api.push(image, build.image, progress));
}

type Push = (image: ArchivedImage, build: Build) => Promise<unknown>;

async function buildAll(
  builds: readonly Build[],
  architectures: readonly string[],
  progress: Progress,
  push: Push,
): Promise<void> {
  const builder = await findBuilder(builds[0]!);
  for (const build of builds) {
    await progress.step(`build ${build.service} with ${builder}`, () =>
      buildImage(builder, build, architectures, progress, push),
    );
  }
}

async function buildImage(
  builder: Builder,
  build: Build,
  architectures: readonly string[],
  progress: Progress,
  push: Push,
): Promise<void> {
  const dir = await mkdtemp(join(tmpdir(), "tri-build-"));
  try {
    const archive = join(dir, "image.tar");
    const dockerfile = build.dockerfileInline === undefined ? build.dockerfile : join(dir, "Dockerfile");
    if (build.dockerfileInline !== undefined) await writeFile(join(dir, "Dockerfile"), build.dockerfileInline);
    await runBuilder(builder, { ...build, dockerfile }, progress);
    const save =
      builder === "buildah" ? ["push", build.image, `docker-archive:${archive}`] : ["save", "-o", archive, build.image];
    await runProgram([builder, ...save]);
    await withArchivedImages(archive, architectures, async ([image]) => {
      if (image === undefined)
        throw cliError("invalid-archive", `${builder} exported no image`, { place: build.place });
      await push(image, build);
    });
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

async function runBuilder(builder: Builder, build: Build, progress: Progress): Promise<void> {
  const { service, image, dockerfile, flags, context, place } = build;
  // Buildah has no cache by default, so every build would produce another image.
  const cache = builder === "buildah" ? ["--layers"] : [];
  const file = dockerfile === undefined ? [] : [`--file=${dockerfile}`];
  // The default format of podman and buildah, OCI, has no HEALTHCHECK.
  const format = builder === "docker" ? [] : ["--format=docker"];
  const args = ["build", ...cache, ...format, `--tag=${image}`, ...file, ...flags, context];
  const onLine = (line: string): void => progress.note(`${service} | ${line}`);
  const { code, stderr } = await tryProgram([builder, ...args], { onLine });
  const lastError = stderr
    .trimEnd()
    .split(/[\r\n]/)
    .at(-1);
  if (code !== 0)
    throw cliError("build-failed", `${builder} failed to build ${service}: ${lastError}`, { place: shownPlace(place) });
}
