// Bundles the services, the command line and the web interface into the directory given as the argument.
import { globSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { fileURLToPath } from "node:url";
import { deflateSync } from "node:zlib";
import { type BuildOptions, type Metafile, type Plugin, build } from "esbuild";
import { buildUi } from "./ui.ts";

const outdir = process.argv[2]!;
const SERVICES = ["state-store", "control", "scheduler", "controllers", "node-agent", "dns", "balancer"];
const PROGRAMS = {
  ...Object.fromEntries(SERVICES.map((name) => [name, `services/${name}/src/main.ts`])),
  // The apiserver's child processes.
  yaml: "services/apiserver/src/yaml/main.ts",
  compose: "services/apiserver/src/compose/main.ts",
  "backup-job": "services/control/src/backup-job/main.ts",
  // The process of `startControlPlane()` in libs/testcontainers.
  "ephemeral-control": "services/control/src/ephemeral/main.ts",
  // The worker thread of `tri node simulate`.
  simulate: "services/simulator/src/main.ts",
  // Runs in the build of the container of the driver docker.
  "build-images": "deploy/images/build.ts",
};

const CLI = "services/cli/src/main.ts";
/** The commands that get a script without the code of the others, each with its module in `commands/`. */
const QUICK_COMMANDS = {
  ps: "./inspect/ps.ts",
  logs: "./inspect/logs.ts",
  exec: "./inspect/exec.ts",
  apply: "./deploy/apply.ts",
  up: "./deploy/up.ts",
};

/** A third of a script's size, and needed only on a server. So the scripts load it from the bundle with all commands. */
const CERTIFICATE = "cli/admin-certificate";

/** Keeps the modules that a command does not need out of its script. */
const onlyCommand = (module: string): Plugin => ({
  name: "only-command",
  setup(plugin) {
    plugin.onResolve({ filter: /\/admin-certificate\.ts$/ }, () => ({ path: `./${CERTIFICATE}.mjs`, external: true }));
    // program.ts loads the other commands, and in-docker.ts their way into a container.
    plugin.onResolve({ filter: /^\.\.?\/.*\.ts$/ }, ({ importer, kind, path }) =>
      kind === "dynamic-import" && /\/commands\/(?:program|in-docker)\.ts$/.test(importer) && path !== module
        ? { external: true }
        : undefined,
    );
    // The package does not declare this, so each user of `silentLogger` would evaluate it.
    plugin.onResolve({ filter: /^pino$/ }, () => ({
      path: fileURLToPath(import.meta.resolve("pino")),
      sideEffects: false,
    }));
  },
});

/**
 * Reads only those exports of Node's modules that a program uses. An import evaluates all lazy exports: for node:http,
 * it loads a WebSocket client, which takes 100 ms and 13 MB.
 */
const lazyBuiltins: Plugin = {
  name: "lazy-builtins",
  setup(plugin) {
    plugin.onResolve({ filter: new RegExp(`^(node:)?(${builtinModules.join("|")})$`) }, ({ kind, path }) =>
      kind !== "require-call" ? { path, namespace: "builtin", sideEffects: false } : undefined,
    );
    plugin.onLoad({ filter: /./, namespace: "builtin" }, ({ path }) => {
      const lines = Object.keys(process.getBuiltinModule(path)!).map(
        (name) => `const $${name} = /* @__PURE__ */ read("${name}"); export { $${name} as ${name} };`,
      );
      const header = `const all = process.getBuiltinModule("${path}"), read = (name) => all[name]; export default all;`;
      return { contents: [header, ...lines].join("\n") };
    });
  },
};

const DESCRIPTIONS = /\/openapi\/gen\/descriptions\.ts$/;

/** Compresses the field descriptions to a third, because V8 keeps the source of a program in memory. */
const packedDescriptions: Plugin = {
  name: "packed-descriptions",
  setup(plugin) {
    plugin.onLoad({ filter: DESCRIPTIONS }, async ({ path }) => {
      const { descriptions } = (await import(path)) as { descriptions: () => object };
      const packed = deflateSync(JSON.stringify(descriptions())).toString("base64");
      const contents = `import { inflateSync } from "node:zlib";
        export const descriptions = () => JSON.parse(inflateSync(Buffer.from("${packed}", "base64")));`;
      return { contents };
    });
  },
};

const common = {
  outdir,
  bundle: true,
  platform: "node",
  format: "esm",
  target: "node26",
  minifySyntax: true,
  minifyWhitespace: true,
  sourcemap: "external",
  metafile: true,
  logLevel: "warning",
  plugins: [lazyBuiltins, packedDescriptions],
} satisfies BuildOptions;

/** Defines the variables that CommonJS packages use. */
const commonJs = (meta: string): string =>
  `const require=process.getBuiltinModule("module").createRequire(${meta}.url),` +
  `__filename=${meta}.filename,__dirname=${meta}.dirname;`;

/** NAME.js is a script that evaluates to a function, for code-cache.ts. */
const asScript = {
  ...common,
  define: { "import.meta": "__meta" },
  banner: { js: `(async function(__meta){"use strict";${commonJs("__meta")}` },
  footer: { js: "})" },
} satisfies BuildOptions;

// Running processes may still load files of earlier builds, so these are deleted only after some hours.
for (const [pattern, hours] of Object.entries({ "cli/*": 24, "code-cache/{,*/}*.js-*": 1 })) {
  for (const file of globSync(pattern, { cwd: outdir }).map((name) => `${outdir}/${name}`)) {
    const ageMs = Date.now() - (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0);
    if (ageMs > hours * 3_600_000) rmSync(file, { force: true });
  }
}

const [ui, programs, ...cli] = await Promise.all([
  buildUi(`${outdir}/ui`),
  build({ ...asScript, entryPoints: PROGRAMS }),
  ...Object.entries(QUICK_COMMANDS).map(([name, module]) =>
    build({
      ...asScript,
      entryPoints: { [`cli-${name}`]: CLI },
      plugins: [...common.plugins, onlyCommand(module)],
      // A script has no `import()`, so esbuild turns it into `require`.
      supported: { "dynamic-import": false },
      sourcemap: false,
    }),
  ),
  // Each command loads only the chunks that it needs.
  build({
    ...common,
    entryPoints: {
      "cli-main": CLI,
      [CERTIFICATE]: "services/cli/src/shared/access/admin-certificate.ts",
      docker: "services/cli/src/lab/docker/main.ts",
    },
    outExtension: { ".js": ".mjs" },
    banner: { js: commonJs("import.meta") },
    splitting: true,
    chunkNames: "cli/[name]-[hash]",
  }),
]);
// Write these last, because `tri upgrade` restarts the processes that are older than their NAME.mjs.
const loaders = await build({
  ...common,
  entryPoints: [
    ...Object.keys(PROGRAMS).map((name) => ({ in: "deploy/bundles/loader.ts", out: name })),
    { in: "deploy/bundles/cli-loader.ts", out: "cli" },
    // The supervisor is so small that it starts faster without the loader.
    { in: "services/supervisor/src/main.ts", out: "supervisor" },
    { in: "services/supervisor/src/monitor/main.ts", out: "monitor" },
    // The copier of backups runs confined, with this one file.
    { in: "services/node-agent/src/storage/backups/copier/main.ts", out: "copier" },
    { in: "services/node-agent/src/storage/mounted/helper/main.ts", out: "volume-helper" },
    { in: "services/node-agent/src/traffic/relay/udp/main.ts", out: "udp-relay" },
  ],
  outExtension: { ".js": ".mjs" },
  sourcemap: false,
});

const ofCli = cli.map(({ metafile }) => metafile);
const metafiles = [ui, programs.metafile, ...ofCli, loaders.metafile];

/**
 * esbuild wraps a module that a dynamic import reaches in an initializer. It may omit the call if other modules get its
 * exports through `export *`, and its constants are then undefined.
 */
function checkInitializers(script: string): void {
  const text = readFileSync(script, "utf8");
  const called = new Set(text.match(/\binit_\w+(?=\(\))/g));
  for (const [, name, source] of text.matchAll(/\b(init_\w+)=__esm\(\{(?:async)?"([^"]+)"/g)) {
    if (!called.has(name!)) throw new Error(`${script} never initializes ${source}; re-export it by names, not with *`);
  }
}
for (const path of [programs.metafile, ...ofCli].flatMap(({ outputs }) => Object.keys(outputs))) {
  if (path.endsWith(".js")) checkInitializers(path);
}

/** Lists the files of the checkout that builds have read. `tri` builds again once one of them has changed. */
function listSources(file: string, builds: readonly Metafile[], ...others: string[]): void {
  const read = [...new Set(builds.flatMap((one) => Object.keys(one.inputs)))];
  const own = read.filter((path) => /^(?:libs|services|deploy)\//.test(path) && !path.includes("/node_modules/"));
  const sources = [...own, ...others, ...globSync("{libs,services}/*/{package,tsconfig}.json")];
  writeFileSync(`${outdir}/${file}`, sources.join("\n"));
}
listSources("sources.txt", metafiles, "services/ui/src/index.html");
listSources("cli-sources.txt", ofCli);

// The source files of each bundle. A release derives its bill of materials from them.
const outputs = metafiles.flatMap((one) => Object.entries(one.outputs));
const origin = (source: string): string =>
  DESCRIPTIONS.test(source) ? "node_modules/@kubernetes/client-node/dist/gen/models" : source;
const inputs = Object.fromEntries(outputs.map(([path, output]) => [path, Object.keys(output.inputs).map(origin)]));
writeFileSync(`${outdir}/inputs.json`, JSON.stringify(inputs));
