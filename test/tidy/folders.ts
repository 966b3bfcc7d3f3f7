import { dirname, join, normalize } from "node:path";
import { importsOf } from "./layers.ts";
import type { RepoFile, Violation } from "./repo.ts";

type Layers = readonly (readonly string[])[];

/**
 * The layers inside a package, highest first. A folder or file of `src` may import its own layer and lower ones. Files that
 * are not listed wire the package together: they may import everything, and no layer may import them.
 */
const FOLDER_LAYERS: Readonly<Record<string, Layers>> = {
  // Clients import resources. No file in their layer or below may import the table of all behaviors.
  "libs/api": [
    ["table.ts", "behaviors.ts"],
    ["pod-security", "catalog.ts", "manifests.ts", "pod-template.ts", "rollouts.ts", "workloads.ts"],
    ["groups", "annotations.ts", "kinds.ts", "own-key.ts", "resources.ts"],
    ["behavior", "objects", "schedule"],
    ["schema"],
    ["values"],
  ],
  "libs/api-machinery": [
    ["write", "discovery", "server-config"],
    ["custom-resources"],
    ["custom-schema"],
    ["patch", "rules"],
    ["apply", "openapi"],
    ["protobuf"],
  ],
  "libs/contracts": [
    ["copies"],
    ["volumes"],
    ["images", "settings"],
    ["compose", "ingress", "nodes", "notifications", "restore-gap.ts"],
  ],
  "libs/release": [["states"]],
  "libs/machine": [
    ["join"],
    ["identities", "firewall", "kernel.ts"],
    ["files.ts"],
    ["processes"],
    ["host-file.ts"],
    ["machine.ts", "tool.ts", "cgroups.ts", "required-programs.ts", "pinned-runtime.ts"],
  ],
  // `tri server` and `tri agent` (admin/machine) work without the local cluster (lab).
  "services/cli": [
    ["commands"],
    ["admin/recovery", "admin/verify", "projects/watch"],
    ["kubectl/history", "projects/project", "admin/uninstall"],
    ["projects/move"],
    [
      "admin/backup",
      "projects/clones",
      "admin/cluster",
      "admin/forecast",
      "projects/images",
      "kubectl/manifests",
      "kubectl/trace",
      "admin/users",
      "projects/volumes",
    ],
    ["kubectl/pods"],
    ["lab/docker", "kubectl/objects"],
    ["lab/local"],
    ["checkout"],
    ["admin/machine"],
    ["shared/host"],
    ["shared/access", "shared/completion", "shared/compose", "shared/doctor", "admin/monitoring"],
    ["shared/addresses"],
    [
      "shared/errors",
      "shared/colour.ts",
      "shared/file-names.ts",
      "shared/interrupt.ts",
      "shared/progress.ts",
      "shared/project-files.ts",
      "shared/service-settings.ts",
      "shared/shell.ts",
      "shared/stdin.ts",
      "shared/table.ts",
      "shared/tar.ts",
    ],
  ],
  "libs/compose": [
    ["convert", "deployed"],
    ["load"],
    ["conversion.ts", "error.ts", "files.ts", "names.ts", "value.ts"],
  ],
  "services/controllers": [["workloads", "network", "storage", "cluster"], ["shared"]],
  "services/node-agent": [
    ["node"],
    ["pods"],
    ["storage", "traffic"],
    ["metrics.ts"],
    ["runtime", "cluster"],
    ["model", "config.ts"],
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
    ["deploy"],
    ["apply", "compose"],
    ["http"],
    ["pipeline"],
    ["egress"],
    ["auth", "admission", "audit"],
    ["registry"],
    ["storage"],
    ["yaml"],
    ["request", "config.ts"],
  ],
};

/** The layers of the programs in a package that has several. They apply in addition to the layers of their folders. */
const PROGRAM_LAYERS: Readonly<Record<string, Layers>> = {
  "services/cli": [["commands"], ["admin"], ["projects"], ["kubectl"], ["lab"], ["checkout"], ["shared"]],
};

/** A package with more source lines than this needs layers. */
const MAX_LINES_WITHOUT_LAYERS = 5000;
const MAX_FILES_IN_FOLDER = 25;

/** Returns the files of packages that ship, without tests. */
function productFiles(files: readonly RepoFile[]): RepoFile[] {
  return files.filter(({ path }) => /^(?:libs|services)\/[^/]+\/src\//.test(path) && !path.endsWith(".test.ts"));
}

const packageOf = ({ path }: RepoFile): string => path.split("/").slice(0, 2).join("/");

/** Reports folders with too many files, and large packages without layers. */
export function checkSizes(files: readonly RepoFile[]): Violation[] {
  const folders = [...Map.groupBy(productFiles(files), ({ path }) => dirname(path))]
    .filter(([, inside]) => inside.length > MAX_FILES_IN_FOLDER)
    .map(([path, { length }]) => ({ path, rule: "folder size", message: `${length} files; group them by subject` }));
  const packages = [...Map.groupBy(productFiles(files), packageOf)]
    .filter(([path]) => FOLDER_LAYERS[path] === undefined)
    .filter(([, inside]) => inside.flatMap(({ text }) => text.split("\n")).length > MAX_LINES_WITHOUT_LAYERS)
    .map(([path]) => ({ path, rule: "folder layers", message: "add its layers to test/tidy/folders.ts" }));
  return [...folders, ...packages];
}

/** Finds sibling folders, at any depth, that import each other. */
export function findMutualFolders(files: readonly RepoFile[]): Violation[] {
  const edges = new Set<string>();
  const out: Violation[] = [];
  for (const file of productFiles(files)) {
    for (const target of importedFiles(file)) {
      const own = dirname(file.path).split("/");
      const other = dirname(target).split("/");
      const depth = own.findIndex((name, index) => name !== other[index]);
      if (depth === -1 || depth >= other.length) continue;
      const [from, to] = [own, other].map((names) => names.slice(0, depth + 1).join("/"));
      if (edges.has(`${to} ${from}`) && !edges.has(`${from} ${to}`)) {
        out.push({ path: file.path, rule: "mutual folders", message: `${from} and ${to} import each other` });
      }
      edges.add(`${from} ${to}`);
    }
  }
  return out;
}

/** Returns the files that a source file imports by relative path. */
function importedFiles(file: RepoFile): string[] {
  return importsOf(file.text)
    .filter((specifier) => specifier.startsWith("."))
    .map((specifier) => normalize(join(dirname(file.path), specifier)));
}

/** Checks that a file imports no higher layer of its package. Tests are exempt. */
export function checkFolderLayers(file: RepoFile): Violation[] {
  const home = packageOf(file);
  if (productFiles([file]).length === 0) return [];
  const layerOf = (path: string, layers: Layers): number =>
    layers.findIndex((layer) => layer.some((name) => `${path}/`.startsWith(`${home}/src/${name}/`)));
  const isHigher = (target: string, layers: Layers = []): boolean =>
    layerOf(target, layers) < layerOf(file.path, layers);
  return importedFiles(file)
    .filter((target) => target !== `${home}/package.json`)
    .filter((target) => isHigher(target, FOLDER_LAYERS[home]) || isHigher(target, PROGRAM_LAYERS[home]))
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
