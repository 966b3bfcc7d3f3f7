import { mkdirSync, readFileSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { type Metafile, build } from "esbuild";
import { splitIndex } from "./split-index.ts";

const SOURCE = "services/ui/src";
const ASSETS = "/ui/assets";
const DAY_MS = 86_400_000;

/** Bundles the web interface into `dir`: index.html, and assets whose names contain a hash of their content. */
export async function buildUi(dir: string): Promise<Metafile> {
  const assets = join(dir, "assets");
  mkdirSync(assets, { recursive: true });
  // Open pages may still load chunks of an earlier build.
  for (const file of readdirSync(assets).map((name) => join(assets, name))) {
    if (statSync(file).mtimeMs < Date.now() - DAY_MS) rmSync(file);
  }
  const { metafile } = await build({
    entryPoints: { main: `${SOURCE}/main.tsx`, style: `${SOURCE}/styles/index.css`, logo: `${SOURCE}/logo.svg` },
    outdir: assets,
    publicPath: ASSETS,
    entryNames: "[name]-[hash]",
    loader: { ".woff2": "file", ".svg": "copy" },
    // Only modules that the interface does not use import these.
    external: ["node:*"],
    bundle: true,
    splitting: true,
    plugins: [splitIndex],
    format: "esm",
    target: ["chrome123", "firefox120", "safari17.5"],
    minify: true,
    metafile: true,
    logLevel: "warning",
  });
  const urlOf = (path: string): string => `${ASSETS}/${basename(path)}`;
  const outputs = Object.keys(metafile.outputs);
  const named = (name: string): string => outputs.find((path) => basename(path).startsWith(`${name}-`))!;
  const chunks = metafile.outputs[named("main")]!.imports.filter(({ kind }) => kind === "import-statement");
  const head = [
    `<link rel="icon" href="${urlOf(named("logo"))}" />`,
    `<link rel="stylesheet" href="${urlOf(named("style"))}" />`,
    ...chunks.map(({ path }) => `<link rel="modulepreload" href="${urlOf(path)}" />`),
    `<script type="module" src="${urlOf(named("main"))}"></script>`,
  ];
  const page = readFileSync(`${SOURCE}/index.html`, "utf8").replace("</head>", `${head.join("")}</head>`);
  writeFileSync(join(dir, "index.html.new"), page);
  renameSync(join(dir, "index.html.new"), join(dir, "index.html"));
  metafile.outputs[relative(".", join(dir, "index.html"))] = {
    bytes: page.length,
    inputs: {},
    imports: [],
    exports: [],
  };
  return metafile;
}
