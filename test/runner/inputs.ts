/** The files on which the result of a test depends. DESIGN.md has the rules. */
import { hash } from "node:crypto";
import { readFileSync, readdirSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { importsOf } from "../tidy/layers.ts";

/** Git's own folder, and the entries of .gitignore. */
const NOT_SOURCE = /^(\.git|\.tools|\.build|\.temp|node_modules|gen|coverage|root\.pem|.*\.tsbuildinfo)$/;
const COMMENT = /^\s*(\/\/|\/?\*|#).*$/gm;
const FILE_NAME = /[\w./-]+\.(?:md|ts|sh|py|yaml)\b/g;

/** These files decide how all tests run. Their imports only select tests. */
const SETUP = [
  "vitest.config.ts",
  "test/cpu-share.ts",
  "test/own-state.ts",
  "test/shared-process.ts",
  "test/sandbox.ts",
];

/** New times must not void the results that they came from. */
const TIMES = "test/runner/times.yaml";

const isCode = (file: string): boolean => /\.tsx?$/.test(file);
const isTestFile = (file: string): boolean => file.endsWith(".test.ts");
const isDocument = (file: string): boolean => file.startsWith("docs/") || file.endsWith(".md");
/** Whether a file is a test, a fixture or a helper of tests. */
export const isForTests = (file: string): boolean =>
  isTestFile(file) || /^test\/|\/testing\/|^libs\/fixtures\//.test(file);

/** Returns the package or suite of a file, such as `libs/raft` or `test/e2e`. Empty for all other files. */
const areaOf = (file: string): string => /^(?:libs|services|test)\/[^/]+(?=\/)/.exec(file)?.[0] ?? "";

function listFiles(root: string, dir = ""): string[] {
  return readdirSync(join(root, dir), { withFileTypes: true }).flatMap((entry) => {
    if (NOT_SOURCE.test(entry.name)) return [];
    const path = join(dir, entry.name);
    return entry.isDirectory() ? listFiles(root, path) : entry.isFile() ? [path] : [];
  });
}

/** The files of a checkout at one time. Paths are relative to its root. */
export class Sources {
  readonly #root: string;
  readonly #readAt = Date.now();
  readonly #files = new Map<string, { readonly hash: string; readonly uses: string[] }>();
  readonly #all: readonly string[];
  readonly #product: readonly string[];
  /** The files that are neither code nor documents, by their area. */
  readonly #data: ReadonlyMap<string, readonly string[]>;

  constructor(root: string) {
    this.#root = root;
    this.#all = listFiles(root).toSorted();
    this.#product = this.#all.filter((file) => !isForTests(file) && !isDocument(file));
    this.#data = Map.groupBy(
      this.#all.filter((file) => !isCode(file) && !isDocument(file) && file !== TIMES),
      areaOf,
    );
    const byName = Map.groupBy(this.#all, (file) => basename(file));
    for (const file of this.#all) {
      const content = readFileSync(join(root, file));
      const text = isCode(file) || file.endsWith(".sh") ? content.toString() : "";
      // The product names its threads by relative paths, and pages of the manual only in messages.
      const names = (text.replaceAll(COMMENT, "").match(FILE_NAME) ?? []).filter(
        (name) => isForTests(file) || /^\..*\.ts$/.test(name),
      );
      const uses = [...importsOf(text), ...names].flatMap((name) => {
        if (name.startsWith(".")) return join(dirname(file), name);
        if (name.startsWith("@trireme/")) return this.#entriesOf(name.split("/")[1]!);
        const end = join("/", name);
        return byName.get(basename(name))?.filter((other) => `/${other}`.endsWith(end)) ?? [];
      });
      this.#files.set(file, { hash: hash("sha256", content), uses });
    }
  }

  /** Returns the files that these files import or name, directly or indirectly, and the files themselves. */
  usedBy(files: readonly string[]): Set<string> {
    const used = new Set(files);
    // The iteration includes the files that it adds.
    for (const file of used) for (const other of this.#files.get(file)?.uses ?? []) used.add(other);
    return used;
  }

  /** Returns the inputs of a test file or of a suite that is one script, sorted. */
  inputsOf(suite: string, item: string): readonly string[] {
    if (suite === "check" || suite === "tidy") return this.#all;
    if (suite === "guards") return this.#all.filter((file) => !isDocument(file));
    const isSimulation = suite.startsWith("sim");
    const folder = `test/${isSimulation ? "sim" : suite}/`;
    const script = (): string[] =>
      this.#all.filter((file) => file.startsWith(folder) && !isTestFile(file) && !isDocument(file));
    const inputs = this.usedBy(item === suite ? script() : [item]);
    for (const file of SETUP) inputs.add(file);
    for (const area of new Set([...inputs].map(areaOf)))
      for (const file of this.#data.get(area) ?? []) inputs.add(file);
    if (suite !== "unit" && !isSimulation) for (const file of this.#product) inputs.add(file);
    // The release contains the manual.
    return this.#all.filter((file) => inputs.has(file) || (suite === "machines" && file.startsWith("docs/")));
  }

  /** Returns a hash of the names and contents of files. */
  digest(files: readonly string[]): string {
    return hash("sha256", files.map((file) => `${file} ${this.#files.get(file)!.hash}`).join("\n"));
  }

  /** Returns the files that have been written or removed since they were read. */
  changed(): Set<string> {
    const changedAt = (file: string) => statSync(join(this.#root, file), { throwIfNoEntry: false })?.mtimeMs;
    return new Set(this.#all.filter((file) => Math.floor(changedAt(file) ?? Infinity) > this.#readAt));
  }

  #entriesOf(name: string): readonly string[] {
    // Its modules are generated, so all of the package counts.
    if (name === "proto") return this.#product.filter((file) => file.startsWith("libs/proto/"));
    return [`libs/${name}/src/index.ts`, `services/${name}/src/index.ts`];
  }
}
