/** Stand-ins for the official images of PostgreSQL, on Debian roots. As a program, it prints the path of an archive. */
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { replaceFile } from "@trireme/system";
import { type Image, archiveChunks, digestOf, layerOf } from "../../../deploy/images/image.ts";
import { must } from "../process.ts";

/** Each release of Debian has one major version. */
const SUITES = { 15: "bookworm", 17: "trixie", 18: "testing" } as const;
export type Major = keyof typeof SUITES;

const CACHE = join(import.meta.dirname, "../../../.tools/postgres");
const ENTRYPOINT = "usr/local/bin/docker-entrypoint.sh";
const BUILD_MS = 1_800_000;

/** Returns the path that the image declares as its volume. Since version 18, the data is two folders below it. */
export const volumeOf = (major: Major): string => (major < 18 ? "/var/lib/postgresql/data" : "/var/lib/postgresql");

/**
 * Returns an archive for `tri image load` with `postgres:MAJOR` for each version. The first build of a version needs
 * root and Debian's mirror. The variable `TRIREME_TEST_POSTGRES_IMAGES` names an archive to use instead, such as the
 * result of `docker save` of the official images.
 */
export async function buildPostgresImages(majors: readonly Major[] = [15]): Promise<string> {
  const given = process.env["TRIREME_TEST_POSTGRES_IMAGES"];
  if (given) return given;
  const images = await Promise.all(majors.map(buildImage));
  const archive = join(CACHE, `images-${majors.join("-")}.tar`);
  await replaceFile(archive, archiveChunks(images, process.arch), { mode: 0o644, sync: "none" });
  return archive;
}

async function buildImage(major: Major): Promise<Image> {
  const folder = join(CACHE, `${major}`);
  await must(join(import.meta.dirname, "debian-root.sh"), [SUITES[major], `${major}`, folder], { timeoutMs: BUILD_MS });
  const root = readFileSync(join(folder, "root.tar"));
  const content = readFileSync(join(import.meta.dirname, basename(ENTRYPOINT)));
  return {
    name: `docker.io/library/postgres:${major}`,
    layers: [
      { digest: digestOf(root), size: root.length, read: () => root },
      await layerOf([{ type: "file", path: ENTRYPOINT, content, mode: 0o755 }]),
    ],
    config: {
      entrypoint: [basename(ENTRYPOINT)],
      cmd: ["postgres"],
      env: [
        `PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/${major}/bin`,
        "LANG=en_US.utf8",
        `PG_MAJOR=${major}`,
        `PGDATA=${major < 18 ? volumeOf(major) : `${volumeOf(major)}/${major}/docker`}`,
      ],
      exposedPorts: ["5432/tcp"],
      volumes: [volumeOf(major)],
      stopSignal: "SIGINT",
    },
  };
}

if (import.meta.main) console.log(await buildPostgresImages());
