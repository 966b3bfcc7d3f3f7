import { dirname, join, normalize } from "node:path";
import { importsOf } from "./layers.ts";
import type { RepoFile, Violation } from "./repo.ts";

/**
 * The layers inside a package, highest first. A folder or top-level file of `src` may import its own layer and lower ones. Files that
 * are not listed wire the package together: they may import everything, and no layer may import them.
 */
const FOLDER_LAYERS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  "libs/machine": [
    ["join"],
    ["identities", "firewall", "kernel.ts"],
    ["files.ts"],
    ["processes"],
    ["host-file.ts"],
    ["machine.ts", "tool.ts", "cgroups.ts", "required-programs.ts"],
  ],
  // `tri server` and `tri agent` (machine) work without the local cluster (local).
  "services/cli": [
    ["commands"],
    ["watch"],
    ["history", "stack", "uninstall"],
    ["backup", "cluster", "forecast", "images", "manifests", "testing", "trace", "users", "volumes"],
    ["pods"],
    ["objects"],
    ["local"],
    ["machine"],
    ["access", "completion", "compose", "doctor", "monitoring"],
    ["addresses"],
    ["errors", "colour.ts", "progress.ts", "service-settings.ts", "shell.ts", "stdin.ts", "table.ts"],
  ],
  "services/ui": [["pages"], ["components"], ["api"], ["model"]],
  "services/state-store": [
    ["grpc"],
    ["leases"],
    ["replica"],
    ["membership"],
    ["apply"],
    ["peers"],
    ["snapshot"],
    ["wal"],
    ["errors.ts", "metrics.ts", "tls.ts", "config.ts", "entry-memory.ts"],
  ],
  "services/apiserver": [
    ["bootstrap", "history"],
    ["grpc", "trust", "relay", "web"],
    ["http"],
    ["pipeline"],
    ["auth", "admission", "audit"],
    ["registry"],
    ["storage"],
    ["yaml"],
    ["request", "config.ts"],
  ],
};

/** Returns the files that a source file imports by relative path. */
function importedFiles(file: RepoFile): string[] {
  return importsOf(file.text)
    .filter((specifier) => specifier.startsWith("."))
    .map((specifier) => normalize(join(dirname(file.path), specifier)));
}

/** Checks that a file imports no higher layer of its package. Tests are exempt. */
export function checkFolderLayers(file: RepoFile): Violation[] {
  const home = file.path.split("/").slice(0, 2).join("/");
  const layers = FOLDER_LAYERS[home];
  if (layers === undefined || /\.test\.ts$/.test(file.path)) return [];
  const layerOf = (path: string): number => {
    const [name = ""] = path.slice(`${home}/src/`.length).split("/");
    return layers.findIndex((layer) => layer.includes(name));
  };
  const own = layerOf(file.path);
  return importedFiles(file)
    .filter((target) => target !== `${home}/package.json` && layerOf(target) < own)
    .map((target) => ({ path: file.path, rule: "folder layers", message: `${target} is in a higher layer` }));
}

/** Finds import cycles between source files, type imports included. Each cycle is reported once. */
export function findCycles(files: readonly RepoFile[]): Violation[] {
  const imports = new Map(files.map((file) => [file.path, importedFiles(file)]));
  const done = new Set<string>();
  const out: Violation[] = [];
  const visit = (path: string, trail: readonly string[]): void => {
    const at = trail.indexOf(path);
    if (at !== -1) {
      const message = `import cycle: ${[...trail.slice(at), path].join(" -> ")}`;
      out.push({ path, rule: "cycles", message });
    }
    if (at !== -1 || done.has(path)) return;
    for (const target of imports.get(path) ?? []) visit(target, [...trail, path]);
    done.add(path);
  };
  for (const path of imports.keys()) visit(path, []);
  return out;
}
