// Runs from source before a command of a checkout, so it imports no library.
import { join } from "node:path";
import { repoRoot } from "../shared/host/programs.ts";

// An import would evaluate the lazy exports, and so load a dozen other modules of Node.
const { existsSync, lstatSync, readFileSync, readdirSync } = process.getBuiltinModule("node:fs");

/** Something that a checkout builds. Paths are relative to the checkout. */
interface Target {
  readonly title: string;
  readonly sources: readonly string[];
  /** A file in which the build lists further sources, one per line. A file enters it only by a change of another. */
  readonly sourceList?: string;
  readonly output: string;
  /** The arguments of Node. */
  readonly script: readonly string[];
}

const DESCRIPTIONS = "libs/api-machinery/src/openapi/gen";
const KINDS = "libs/grpc-client/src/gen";

export const TARGETS = {
  generated: {
    title: "code from proto/",
    sources: ["proto", "libs/proto/plugins", "buf.yaml", "buf.gen.yaml"],
    output: "libs/proto/src/gen",
    script: ["node_modules/@bufbuild/buf/bin/buf", "generate"],
  },
  descriptions: {
    title: "field descriptions",
    sources: ["deploy/bundles/kubernetes-definitions.ts", "package-lock.json"],
    output: DESCRIPTIONS,
    script: ["deploy/bundles/kubernetes-definitions.ts", DESCRIPTIONS],
  },
  kinds: {
    title: "types of the gRPC client",
    sources: ["deploy/bundles/client-kinds.ts", "libs/api/src/groups", "libs/api/src/schema"],
    output: KINDS,
    script: ["deploy/bundles/client-kinds.ts", KINDS],
  },
  bundles: {
    title: "bundles",
    // The code caches are valid for one version of Node, which lock.json pins.
    sources: [
      "deploy/bundles",
      "deploy/runtime/lock.json",
      "tsconfig.json",
      "package-lock.json",
      "node_modules/.tri-stamp",
    ],
    sourceList: ".build/sources.txt",
    output: ".build/cli.mjs",
    script: ["deploy/bundles/build.ts", ".build"],
  },
  images: {
    title: "images",
    sources: ["deploy/images", "deploy/runtime/lock.json"],
    output: ".build/images",
    script: ["deploy/images/build.ts", ".build/images"],
  },
  patroni: {
    title: "Patroni for standbys",
    sources: ["deploy/patroni"],
    output: ".build/patroni",
    script: ["deploy/patroni/build.ts"],
  },
} satisfies Record<string, Target>;

export type TargetName = keyof typeof TARGETS;

/** The targets that every command needs, in order. */
export const NEEDED = ["generated", "descriptions", "kinds", "bundles"] as const;

/** Returns the file whose time is the start of a target's last successful build. */
export function stampFile(name: TargetName): string {
  return join(repoRoot(), ".build", `${name}.stamp`);
}

export function isStale(name: TargetName): boolean {
  const { output, sources, sourceList }: Target = TARGETS[name];
  const builtMs = lstatSync(stampFile(name), { throwIfNoEntry: false })?.mtimeMs;
  if (builtMs === undefined || !existsSync(join(repoRoot(), output))) return true;
  if (sources.some((source) => hasChanged(join(repoRoot(), source), builtMs))) return true;
  return sourceList !== undefined && hasListedChanged(sourceList, builtMs);
}

/** Whether a listed file is newer than `sinceMs` or missing. A walk through all folders takes three times as long. */
function hasListedChanged(list: string, sinceMs: number): boolean {
  const root = repoRoot();
  if (!existsSync(join(root, list))) return true;
  return readFileSync(join(root, list), "utf8")
    .split("\n")
    .some((path) => (lstatSync(`${root}/${path}`, { throwIfNoEntry: false })?.mtimeMs ?? Infinity) > sinceMs);
}

/** Whether a file, or anything in a folder, is newer than `sinceMs`. A deletion changes the folder's time. */
function hasChanged(path: string, sinceMs: number): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return false;
  if (stats.mtimeMs > sinceMs) return true;
  const names = stats.isDirectory() ? readdirSync(path) : [];
  return names.some((name) => name !== "node_modules" && hasChanged(`${path}/${name}`, sinceMs));
}
