/** Stand-ins for the official images `postgres:15` and `postgres:17`, from packages. See build.ts. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { images as blog } from "../../../deploy/examples/blog/images.ts";
import type { FilesLayer, ImageRecipe, LayerRecipe } from "../../../deploy/images/recipe.ts";

/** Debian has one major version of PostgreSQL. build.ts installs a second one from conda-forge here. */
export const POSTGRES_17 = join(import.meta.dirname, "../../../.tools/postgresql-17");

const DATA = "/var/lib/postgresql/data";
const ENTRYPOINT = "usr/local/bin/docker-entrypoint.sh";
const debian = blog.at(-1)!.layers.filter((layer, index) => index === 0 || layer.from === "debian");

const files: FilesLayer = {
  from: "files",
  folders: { "var/run/postgresql": 0o1777, [DATA.slice(1)]: 0o1777, "docker-entrypoint-initdb.d": 0o755 },
  texts: { [ENTRYPOINT]: readFileSync(join(import.meta.dirname, basename(ENTRYPOINT)), "utf8") },
  executable: [ENTRYPOINT],
};

const postgres = (major: number, bin: string, layers: readonly LayerRecipe[]): ImageRecipe => ({
  name: `docker.io/library/postgres:${major}`,
  layers: [...layers, { from: "debian", packages: ["libnss-wrapper"] }, files],
  config: {
    entrypoint: [basename(ENTRYPOINT)],
    cmd: ["postgres"],
    env: [`PATH=/usr/local/bin:/usr/bin:${bin}`, `PG_MAJOR=${major}`, `PGDATA=${DATA}`, "PGHOST=/var/run/postgresql"],
    exposedPorts: ["5432/tcp"],
    volumes: [DATA],
    stopSignal: "SIGINT",
  },
});

/** Returns the programs with the files that they need, at the same paths, since conda writes those into them. */
function condaLayer(folder: string): LayerRecipe {
  const list = (command: string): string => execFileSync("sh", ["-c", command], { cwd: POSTGRES_17, encoding: "utf8" });
  const tools = "postgres initdb psql pg_isready pg_ctl pg_controldata pg_basebackup pg_rewind pg_waldump pg_dump";
  const programs = tools.split(" ").map((name) => `bin/${name}`);
  const modules = ["plpgsql", "dict_snowball", "libpqwalreceiver"].map((name) => `lib/${name}.so`);
  const linked = list(`ldd ${[...programs, ...modules].join(" ")}`).match(/(?<==> )\S+/g)!;
  const libraries = linked.filter((path) => path.startsWith(POSTGRES_17)).map((path) => `lib/${basename(path)}`);
  const shared = list("ls -d share/*.* share/timezonesets share/tsearch_data share/extension/plpgsql*").match(/\S+/g)!;
  const paths = [...programs, ...modules, ...libraries, ...shared];
  const source = relative(folder, POSTGRES_17);
  const target = POSTGRES_17.slice(1);
  return {
    from: "files",
    copy: Object.fromEntries(paths.map((path) => [`${target}/${path}`, `${source}/${path}`])),
    executable: programs.map((path) => `${target}/${path}`),
  };
}

/** Returns the recipes for the `images.ts` of a folder. Version 17 is missing unless it is installed. */
export const postgresImages = (folder: string): ImageRecipe[] => [
  postgres(15, "/usr/lib/postgresql/15/bin", debian),
  ...(existsSync(POSTGRES_17) ? [postgres(17, `${POSTGRES_17}/bin`, [...debian.slice(0, 2), condaLayer(folder)])] : []),
];

export const images: readonly ImageRecipe[] = postgresImages(import.meta.dirname);
