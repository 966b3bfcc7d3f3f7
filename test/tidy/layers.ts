import type { RepoFile, Violation } from "./repo.ts";

/** The package layers, lowest first. A package may import its own layer's and lower packages. */
const API = ["cel", "api", "contracts", "api-machinery"];
const PURE = new Set([...API, "compose", "diagnosis", "health", "history", "release", "raft", "mvcc", "scheduling"]);
const RUNTIMES = new Set([
  "actor",
  "bus",
  "controller",
  "client",
  "grpc-client",
  "store-client",
  "cri",
  "system",
  "telemetry",
  "config",
  "notify",
  "operations",
  "overload",
  "pki",
  "proto",
  "machine",
]);

/** External packages that only one package may import, so that they can be replaced in one place. */
const ISOLATED: Readonly<Record<string, string>> = {
  msgpackr: "libs/bus",
  nats: "libs/bus",
  "prom-client": "libs/telemetry",
  pino: "libs/telemetry",
  "@peculiar/x509": "libs/pki",
  "dns-packet": "services/dns",
  "tar-stream": "services/cli",
  "age-encryption": "services/cli",
  "@scure/base": "services/cli",
  commander: "services/cli",
  nodemailer: "libs/notify",
  re2js: "libs/cel",
};

/** External packages without side effects, which pure packages may import. */
const PURE_PACKAGES = new Set(["@bufbuild/protobuf", "@noble/hashes", "ipaddr.js", "re2js", "smol-toml", "yaml"]);

/** Exceptions that allow one service to import another. */
const COMPOSITION: Readonly<Record<string, readonly string[]>> = {
  control: ["apiserver"],
  simulator: ["apiserver", "controllers", "scheduler"],
};

/** The modules that packages export beside their index. */
const ENTRY_POINTS = /^@trireme\/(?:proto\/|api\/annotations$)/;

/** Functions that pure packages must not call: I/O, clocks and randomness. */
const IMPURE =
  /\b(?:Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|performance\.now|process\.|crypto\.randomUUID)/;

const IMPORT = /(?:^|\n)\s*(?:import|export)\s+(?:type\s+)?(?:[^'"`;]*?\sfrom\s+)?["']([^"']+)["']/g;
const DYNAMIC_IMPORT = /\bimport\(\s*["']([^"']+)["']\s*\)/g;

/** Returns all modules that a source file imports, statically or dynamically. */
export function importsOf(text: string): string[] {
  return [...text.matchAll(IMPORT), ...text.matchAll(DYNAMIC_IMPORT)].map((match) => match[1]!);
}

function layerOf(name: string): number {
  if (name === "base") return 0;
  if (API.includes(name)) return 1 + API.indexOf(name);
  if (PURE.has(name)) return 1 + API.length;
  // `machine` is one layer higher, because it imports the other libraries.
  return API.length + (name === "machine" ? 3 : 2);
}

function packageOf(specifier: string): string {
  return specifier
    .split("/")
    .slice(0, specifier.startsWith("@") ? 2 : 1)
    .join("/");
}

function isPureFile(path: string): boolean {
  const [top, name] = path.split("/");
  if (top === "libs" && name !== undefined && (PURE.has(name) || name === "base")) {
    // libs/base is exempt, because it wraps the system clock for all other packages.
    return name !== "base";
  }
  return /(^|\/)decide\.ts$/.test(path);
}

/** Checks one source file against the layer rules. `declared` holds the dependencies of the file's own package. */
export function checkLayers(file: RepoFile, declared?: ReadonlySet<string>): Violation[] {
  const out: Violation[] = [];
  const [top, name = ""] = file.path.split("/");
  if ((top !== "libs" && top !== "services") || !/\.tsx?$/.test(file.path)) return out;
  const home = `${top}/${name}`;
  const isTest = /\.test\.ts$/.test(file.path) || name === "fixtures";
  const add = (rule: string, message: string): void => void out.push({ path: file.path, rule, message });

  for (const specifier of importsOf(file.text)) {
    if (specifier.startsWith(".")) {
      const depth = file.path.split("/").length - 3;
      const climbs = specifier.split("/").filter((part) => part === "..").length;
      const leavesSource = climbs >= depth && file.path.startsWith(`${home}/src/`);
      if (leavesSource && !isTest && /^(?:\.\.\/)+testing\//.test(specifier)) {
        add("layers", `${specifier} is only for tests`);
      }
      if (climbs > depth) add("inside", `${specifier} leaves ${home}; import the package by its name`);
      continue;
    }
    const target = packageOf(specifier);
    if (target.startsWith("@trireme/")) {
      const other = target.slice("@trireme/".length);
      if (specifier !== target && !ENTRY_POINTS.test(specifier)) {
        add("inside", `${specifier} imports an internal file of @trireme/${other}; import the package itself`);
      }
      const isService = !RUNTIMES.has(other) && !PURE.has(other) && other !== "base" && other !== "fixtures";
      if (isService && top === "libs") add("layers", `a library may not import the service ${other}`);
      if (isService && top === "services" && other !== name && !(COMPOSITION[name] ?? []).includes(other)) {
        add("layers", `the service ${name} may not import the service ${other}`);
      }
      if (!isTest && !isService && top === "libs" && other !== "fixtures" && layerOf(other) > layerOf(name)) {
        add("layers", `${home} is below @trireme/${other} and may not import it`);
      }
      if (other === "fixtures" && !isTest) add("layers", "fixtures are only for tests");
    } else {
      const isolatedIn = ISOLATED[target];
      if (isolatedIn !== undefined && isolatedIn !== home && !isTest) {
        add("isolation", `${target} may only be imported in ${isolatedIn}`);
      }
      if (isPureFile(file.path) && !isTest && !PURE_PACKAGES.has(target)) {
        add("purity", `${specifier} in a pure file: pass its result as an argument`);
      }
    }
    const known = target.startsWith("node:") || target === "vitest" || isTest;
    if (declared !== undefined && !known && target !== `@trireme/${name}` && !declared.has(target)) {
      add("declared", `${target} is not in ${home}/package.json`);
    }
  }
  if (isPureFile(file.path) && !isTest) {
    const code = file.text.replaceAll(/\/\*[\s\S]*?\*\//g, "").replaceAll(/(^|\s)\/\/.*$/gm, "");
    const found = IMPURE.exec(code);
    if (found !== null)
      add("purity", `${found[0]} in a pure file: pass time, randomness and process state as arguments`);
  }
  return out;
}
