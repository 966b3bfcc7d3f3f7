// Turns a workspace package into the files of an npm package that needs no other package of the workspace.
import { build } from "esbuild";
import { rolldown } from "rolldown";
import { dts } from "rolldown-plugin-dts";
import { ROOT, readText } from "./checkout.ts";
import { type FileEntry, fileEntry } from "./pack.ts";

/** The packages that are installed with a library. All others are inlined. */
const DEPENDENCIES = ["@grpc/grpc-js", "yaml", "@types/node"];
/** The user's tests must share these with the library. */
const PEERS = ["testcontainers"];
const EXTERNAL = [...DEPENDENCIES, ...PEERS];
/** The packages that public types must not refer to. */
const PRIVATE = /^@trireme\/(?!grpc-client$)/;

export interface Library {
  /** The fields of package.json. */
  readonly manifest: object;
  readonly files: readonly FileEntry[];
  /** The paths of the source files whose code it contains. */
  readonly sources: readonly string[];
}

/** Builds `libs/NAME` as ESM, and as CommonJS for test runners such as Jest. Throws if it exposes private types. */
export async function buildLibrary(name: string): Promise<Library> {
  const entry = `libs/${name}/src/index.ts`;
  const [esm, cjs, types] = await Promise.all([bundle(entry, "esm"), bundle(entry, "cjs"), bundleTypes(entry)]);
  const { packages } = JSON.parse(readText("package-lock.json")) as { packages: Record<string, { version: string }> };
  const imported = new Set([...esm.imports, "@types/node"]);
  const ranges = (names: readonly string[]): object =>
    Object.fromEntries(
      names.filter((one) => imported.has(one)).map((one) => [one, `^${packages[`node_modules/${one}`]!.version}`]),
    );
  const manifest = {
    name: `@trireme/${name}`,
    type: "module",
    sideEffects: false,
    // For TypeScript's resolution `node10`.
    main: "./dist/index.cjs",
    types: "./dist/index.d.cts",
    exports: {
      ".": {
        import: { types: "./dist/index.d.ts", default: "./dist/index.js" },
        require: { types: "./dist/index.d.cts", default: "./dist/index.cjs" },
      },
      "./package.json": "./package.json",
    },
    dependencies: ranges(DEPENDENCIES),
    peerDependencies: ranges(PEERS),
  };
  const files = [
    fileEntry("README.md", readText(`libs/${name}/README.md`)),
    fileEntry("dist/index.js", esm.code),
    fileEntry("dist/index.cjs", cjs.code),
    fileEntry("dist/index.d.ts", types),
    fileEntry("dist/index.d.cts", types),
  ];
  return { manifest, files, sources: esm.sources };
}

async function bundle(entry: string, format: "esm" | "cjs") {
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    bundle: true,
    platform: "node",
    target: "node26",
    format,
    external: EXTERNAL,
    dropLabels: ["ONLY_IN_PROGRAMS"],
    define: format === "cjs" ? { "import.meta.dirname": "__dirname" } : {},
    logOverride: { "empty-import-meta": "error" },
    write: false,
    metafile: true,
  });
  const { imports, inputs } = Object.values(metafile.outputs)[0]!;
  const sources = Object.keys(inputs).filter((path) => inputs[path]!.bytesInOutput > 0);
  return { code: outputFiles[0]!.text, imports: imports.map(({ path }) => path), sources };
}

async function bundleTypes(entry: string): Promise<string> {
  // The plugin warns that it needs TypeScript 7.1 from its next version on.
  const logger = { info() {}, warn() {}, error: console.error };
  const bundler = await rolldown({
    cwd: ROOT,
    input: entry,
    external: [/^node:/, ...EXTERNAL, PRIVATE],
    plugins: [dts({ cwd: ROOT, generator: "tsgo", tsconfig: "libs/tsconfig.npm.json", dtsOnly: true, logger })],
    treeshake: { moduleSideEffects: false },
    experimental: { attachDebugInfo: "none" },
  });
  const { output } = await bundler.generate({ format: "es" }).finally(() => bundler.close());
  const [{ code, imports }] = output;
  const leaked = imports.filter((name) => PRIVATE.test(name));
  if (leaked.length > 0)
    throw new Error(`the types of ${entry} refer to ${leaked.join(", ")}, which users do not have`);
  // TypeScript does not load Node's types by default. They also declare `Symbol.asyncDispose`.
  return `/// <reference types="node" />\n${code}`;
}
