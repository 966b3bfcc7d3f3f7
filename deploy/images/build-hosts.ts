import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { writeKit } from "../patroni/build.ts";
import { fetchRuntime } from "../runtime/fetch.ts";
import { dockerfileOf } from "./dockerfile.ts";

/**
 * `node build-hosts.ts` builds the images that hosts/images.ts describes and prints the path of their archive for
 * `docker load -i`. Concurrent builds wait for each other.
 *
 * `--context DIR` writes one build context per image for `docker build --build-arg BASE=...`; `--base IMAGE` also runs
 * that build.
 */
const { base, context } = parseArgs({ options: { base: { type: "string" }, context: { type: "string" } } }).values;
await fetchRuntime(process.arch === "x64" ? "amd64" : "arm64").catch(({ message }: Error) => {
  process.stderr.write(`warning: the images get Debian's containerd, runc and nats-server: ${message}\n`);
});
await writeKit().catch(({ message }: Error) => {
  process.stderr.write(`warning: the images cannot run standbys: ${message}\n`);
});
// The recipes depend on the result.
const { BASE, images } = await import("./hosts/images.ts");
const root = join(import.meta.dirname, "../..");
const cache = join(root, ".tools/images/hosts");
mkdirSync(cache, { recursive: true });
const archive = join(cache, "images.tar");
const builder = [
  process.execPath,
  join(import.meta.dirname, "build-folder.ts"),
  join(import.meta.dirname, "hosts"),
  cache,
];
execFileSync("flock", [join(cache, "lock"), ...builder], { stdio: ["ignore", "ignore", "inherit"] });

if (base === undefined && context === undefined) {
  process.stdout.write(`${archive}\n`);
} else {
  const dir = context ?? join(cache, "context");
  rmSync(dir, { recursive: true, force: true });
  for (const { name, folder } of writeContexts(dir)) {
    process.stdout.write(`${folder}\n`);
    if (base === undefined) continue;
    const build = ["build", "--build-arg", `BASE=${base}`, "-t", name, folder];
    execFileSync("docker", build, { stdio: ["ignore", "inherit", "inherit"] });
  }
}

/** `manifest.json` of a Docker archive. */
type Manifest = readonly { readonly RepoTags: readonly string[]; readonly Layers: readonly string[] }[];

/** Writes a build context for each image: its non-base layers, and a Dockerfile that adds them to a custom base. */
function writeContexts(dir: string): { name: string; folder: string }[] {
  const read = execFileSync("tar", ["-xOf", archive, "manifest.json"], { encoding: "utf8" });
  const manifest = JSON.parse(read) as Manifest;
  const layersOf = (name: string): readonly string[] =>
    manifest.find(({ RepoTags }) => RepoTags.includes(name))?.Layers ?? [];
  const below = new Set(layersOf(BASE));
  return images.flatMap(({ name, config }) => {
    if (name === BASE) return [];
    const folder = join(dir, name.replace(/^.*\//, "").replace(/:.*$/, ""));
    mkdirSync(folder, { recursive: true });
    const layers = layersOf(name).filter((layer) => !below.has(layer));
    execFileSync("tar", ["-xf", archive, "-C", folder, "--transform", "s,.*/,,;s,$,.tar,", ...layers]);
    const files = layers.map((layer) => `${basename(layer)}.tar`);
    writeFileSync(join(folder, "Dockerfile"), dockerfileOf(BASE, files, config));
    return [{ name, folder }];
  });
}
