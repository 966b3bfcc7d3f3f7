import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { buildSync } from "esbuild";
import { writeImages } from "./archive.ts";
import { closureOf } from "./debian-closure.ts";
import { type DebFile, type DebianArchive, openDebianArchive, pruneDownloads, refreshLists } from "./debian.ts";
import { unmetNeeds } from "./elf.ts";
import { type CachedLayer, openLayerCache } from "./layer-cache.ts";
import type { BundleLayer, DebianLayer, ImageRecipe, LayerRecipe } from "./recipe.ts";
import { filesBelow, readSourceFiles } from "./source-files.ts";
import type { TarEntry } from "./tar.ts";

/**
 * `node build-folder.ts FOLDER CACHE` builds the images defined in `FOLDER/images.ts` (see recipe.ts) and writes
 * `CACHE/images.tar` and `CACHE/images.txt`. The build is skipped if no input changed. Debian package versions stay
 * pinned after the first build, until CACHE is deleted or the mirror drops those versions.
 */
const [folderArgument, cacheArgument] = process.argv.slice(2);
if (folderArgument === undefined || cacheArgument === undefined) {
  throw new Error("usage: node build-folder.ts FOLDER CACHE");
}
const folder = resolve(folderArgument);
const cache = resolve(cacheArgument);
const root = join(import.meta.dirname, "../..");

/** Builder source files that affect layer contents. */
const LAYER_SOURCES = ["debian.ts", "debian-files.ts", "layer-cache.ts", "source-files.ts", "tar.ts"] as const;

const module = (await import(join(folder, "images.ts"))) as { readonly images: readonly ImageRecipe[] };
const inputs = hashInputs(module.images);
const stamp = join(cache, "inputs.txt");
if (!existsSync(join(cache, "images.tar")) || !existsSync(stamp) || readFileSync(stamp, "utf8") !== inputs) {
  mkdirSync(cache, { recursive: true });
  const debian = join(cache, "debian");
  try {
    try {
      await build(module.images, debian);
    } catch (thrown) {
      if (!isStaleList(thrown)) throw thrown;
      // The cached package lists are stale. Refresh them and retry.
      refreshLists(debian);
      await build(module.images, debian);
    }
    writeFileSync(stamp, inputs);
  } catch (thrown) {
    const { message, stderr } = thrown as { message: string; stderr?: string };
    process.stderr.write(`${folder}/images.ts: ${message}\n${stderr === undefined ? "" : String(stderr)}`);
    process.exitCode = 1;
  }
}

/**
 * Hashes the build inputs: recipes, source files, the builder itself, package-lock.json, architecture, Node's version
 * and Debian release. Debian packages are not included.
 */
function hashInputs(recipes: readonly ImageRecipe[]): string {
  const hash = createHash("sha256").update(process.arch).update(process.version).update(JSON.stringify(recipes));
  const sources = [
    ...filesBelow(import.meta.dirname).map((file) => join(import.meta.dirname, file)),
    ...filesBelow(folder).map((file) => join(folder, file)),
    ...copiedFromElsewhere(recipes),
    join(root, "package-lock.json"),
    "/etc/os-release",
  ];
  for (const file of sources) {
    if (/\.(test\.ts|md|ya?ml)$/.test(file) || file.includes("/node_modules/")) continue;
    hash.update(relative(root, file)).update("\0").update(readFileSync(file)).update("\0");
  }
  return hash.digest("hex");
}

/** Returns the files that recipes copy from outside their folder, such as bundles. */
function copiedFromElsewhere(recipes: readonly ImageRecipe[]): string[] {
  const copied = recipes.flatMap(({ layers }) =>
    layers.flatMap((layer) => (layer.from === "files" ? Object.values(layer.copy ?? {}) : [])),
  );
  const outside = [...new Set(copied)].filter((path) => path.startsWith("../")).map((path) => join(folder, path));
  return outside.flatMap((path) => filesBelow(path).map((name) => join(path, name)));
}

async function build(recipes: readonly ImageRecipe[], debianDir: string): Promise<void> {
  const archive = openDebianArchive(debianDir, note);
  const planned = planLayers(recipes, archive);
  const packages = [...new Set(planned.flatMap(({ layers }) => layers.flatMap((it) => it.packages)))].toSorted();
  const versions = archive.files(packages);
  await timed("download", () => archive.fetch(packages, versions));

  const layerCache = openLayerCache(join(cache, "layers"));
  const program = hashProgram();
  const make = ({ layer, packages: names }: PlannedLayer): Promise<CachedLayer> => {
    if (layer.from === "debian") {
      const debs = names.map((name) => versionOf(versions, name));
      const drop = layer.drop ?? [];
      return layerCache.get([program, debs, drop], () => withFolders(debs.flatMap((deb) => archive.unpack(deb, drop))));
    }
    const entries = entriesOf(layer);
    const from = entries.map((entry) =>
      entry.type === "file" ? [entry.path, entry.mode, hashOf(entry.content)] : entry,
    );
    return layerCache.get([program, from], () => withFolders(entries));
  };
  const images: (Omit<ImageRecipe, "layers"> & { layers: CachedLayer[] })[] = [];
  await timed("layers", async () => {
    // One layer at a time: images share layers, which are then cached.
    for (const { recipe, layers } of planned) {
      const made: CachedLayer[] = [];
      for (const layer of layers) made.push(await make(layer));
      images.push({ ...recipe, layers: made });
    }
  });
  for (const { name, layers } of images) {
    const missing = unmetNeeds(layers).map(({ path, library }) => `${path} needs ${library}`);
    if (missing.length > 0) throw new Error(`${name}: missing libraries: ${missing.join(", ")}`);
  }
  await timed("archive", () => writeImages(cache, images, process.arch));
  layerCache.prune();
  pruneDownloads(debianDir, new Set(versions.values()));
}

function versionOf(versions: ReadonlyMap<string, DebFile>, name: string): DebFile {
  const file = versions.get(name);
  if (file === undefined) throw new Error(`no Debian package "${name}" in the archive`);
  return file;
}

interface PlannedLayer {
  readonly layer: LayerRecipe;
  /** Debian packages that this layer adds on top of the lower layers. */
  readonly packages: readonly string[];
}

function planLayers(recipes: readonly ImageRecipe[], archive: DebianArchive) {
  const requested = recipes.flatMap(({ layers }) => layers.flatMap((it) => (it.from === "debian" ? it.packages : [])));
  const dependencies = archive.dependencies([...new Set(requested)]);
  return recipes.map((recipe) => {
    const below = new Set<string>();
    const layers = recipe.layers.map((layer): PlannedLayer => {
      if (layer.from !== "debian") return { layer, packages: [] };
      const packages = closureOf(layer.packages, dependencies, new Set(layer.without)).filter((it) => !below.has(it));
      for (const name of packages) below.add(name);
      return { layer, packages };
    });
    return { recipe, layers };
  });
}

function entriesOf(layer: Exclude<LayerRecipe, DebianLayer>): TarEntry[] {
  switch (layer.from) {
    case "node":
      return [{ type: "file", path: "usr/local/bin/node", content: readFileSync(process.execPath), mode: 0o755 }];
    case "bundle":
      return [bundle(layer)];
    case "files":
      return readSourceFiles(folder, layer);
  }
}

function bundle(layer: BundleLayer): TarEntry {
  const { outputFiles } = buildSync({
    entryPoints: [join(folder, layer.entry)],
    bundle: true,
    platform: "node",
    format: "cjs",
    target: `node${process.versions.node}`,
    // pg-native is an optional dependency; pg works without it.
    external: ["pg-native"],
    minifySyntax: true,
    legalComments: "none",
    logLevel: "warning",
    write: false,
  });
  return { type: "file", path: layer.to, content: outputFiles[0]?.contents ?? Buffer.alloc(0) };
}

/** Returns the entries and their parent directories, sorted by path. */
function withFolders(entries: readonly TarEntry[]): TarEntry[] {
  const all = new Map(entries.map((entry) => [entry.path, entry]));
  for (const { path } of entries) {
    for (let slash = path.indexOf("/"); slash > 0; slash = path.indexOf("/", slash + 1)) {
      const parent = path.slice(0, slash);
      if (!all.has(parent)) all.set(parent, { type: "directory", path: parent });
    }
  }
  return [...all.values()].toSorted((a, b) => (a.path < b.path ? -1 : 1));
}

function hashOf(content: Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}

function hashProgram(): string {
  const hash = createHash("sha256");
  for (const name of LAYER_SOURCES) hash.update(readFileSync(join(import.meta.dirname, name)));
  return hash.digest("hex");
}

function isStaleList(thrown: unknown): boolean {
  return /404|Hash Sum mismatch|no longer has/.test(String((thrown as { stderr?: unknown }).stderr ?? ""));
}

function note(text: string): void {
  process.stderr.write(`  ${text}\n`);
}

async function timed<T>(name: string, work: () => T | Promise<T>): Promise<T> {
  const start = performance.now();
  const result = await work();
  const seconds = (performance.now() - start) / 1000;
  if (seconds > 0.15) process.stderr.write(`  ${`images: ${name}`.padEnd(48)} ${seconds.toFixed(1).padStart(5)} s\n`);
  return result;
}
