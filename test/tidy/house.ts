import { dirname, join, normalize } from "node:path";
import type { RepoFile, Violation } from "./repo.ts";

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/** Returns the dependencies in a package.json. */
export function dependenciesOf(file: RepoFile): ReadonlyMap<string, string> {
  const manifest = JSON.parse(file.text) as Manifest;
  return new Map(Object.entries({ ...manifest.dependencies, ...manifest.devDependencies }));
}

/** Checks that every external package is pinned to one exact version in the whole repository. */
export function checkVersions(manifests: readonly RepoFile[]): Violation[] {
  const out: Violation[] = [];
  const seen = new Map<string, { version: string; path: string }>();
  for (const file of manifests) {
    for (const [name, version] of dependenciesOf(file)) {
      if (!/^(npm:.*@)?\d+\.\d+\.\d+/.test(version)) {
        out.push({ path: file.path, rule: "pinned", message: `${name} is "${version}"; pin it to one exact version` });
      }
      const first = seen.get(name);
      if (first !== undefined && first.version !== version) {
        const message = `${name} is ${version} here and ${first.version} in ${first.path}`;
        out.push({ path: file.path, rule: "one version", message });
      }
      seen.set(name, first ?? { version, path: file.path });
    }
  }
  return out;
}

/** Checks that `page` has one line, "- `name`: reason", for each runtime dependency of the product, and no other. */
export function checkReasons(page: RepoFile, manifests: readonly RepoFile[]): Violation[] {
  const used = new Set(
    manifests
      .filter(({ path }) => /^(libs|services)\/(?!fixtures\/)/.test(path))
      .flatMap(({ text }) => Object.keys((JSON.parse(text) as Manifest).dependencies ?? {}))
      .filter((name) => !name.startsWith("@trireme/")),
  );
  const listed = new Set(page.text.match(/(?<=^- `)[^`]+(?=`: \S)/gm));
  return [
    ...[...used].filter((name) => !listed.has(name)).map((name) => `add a line with the reason for ${name}`),
    ...[...listed].filter((name) => !used.has(name)).map((name) => `remove ${name}, which is not a runtime dependency`),
  ].map((message) => ({ path: page.path, rule: "dependencies", message }));
}

const VAGUE_NAMES = /(^|\/)(utils?|helpers?|managers?|misc|common)\.ts$/;

/** Reports file names that are vague or not in kebab case. */
export function checkName(path: string): Violation[] {
  const out: Violation[] = [];
  if (VAGUE_NAMES.test(path)) out.push({ path, rule: "names", message: "name the file after its purpose" });
  const base = path.split("/").at(-1)!;
  if (
    base.endsWith(".ts") &&
    !/^[a-z0-9]+(-[a-z0-9]+)*(\.(test|prop\.test|component\.test|config|d))?\.ts$/.test(base)
  ) {
    out.push({ path, rule: "names", message: "file names are kebab-case" });
  }
  return out;
}

/** Reports relative links to files that do not exist. */
export function checkLinks(file: RepoFile, exists: (path: string) => boolean): Violation[] {
  const out: Violation[] = [];
  for (const match of file.text.matchAll(/\]\((?!https?:|#|mailto:)([^)\s#]+)(?:#[^)]*)?\)/g)) {
    const target = normalize(join(dirname(file.path), match[1]!));
    if (!exists(target)) out.push({ path: file.path, rule: "links", message: `${match[1]} does not exist` });
  }
  return out;
}

const TOP_LEVEL = new Set([
  ".ci",
  ".git",
  ".github",
  ".gitignore",
  ".npmrc",
  ".oxfmtrc.json",
  ".oxlintrc.json",
  "CHANGELOG.md",
  "CONTRIBUTING.md",
  "LICENSE",
  "README.md",
  "SECURITY.md",
  "buf.gen.yaml",
  "buf.yaml",
  "deploy",
  "docs",
  "libs",
  "package-lock.json",
  "package.json",
  "proto",
  "services",
  "test",
  "tri",
  "tsconfig.json",
  "vitest.config.ts",
  "knip.json",
]);

/** Reports unexpected top-level entries: only the listed ones and files that tools require are allowed. */
export function checkTopLevel(entries: readonly string[]): Violation[] {
  return entries
    .filter((entry) => !TOP_LEVEL.has(entry))
    .map((path) => ({ path, rule: "top level", message: "the top level is fixed by the design, section 3" }));
}
