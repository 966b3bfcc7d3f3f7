/**
 * Goal: all files follow the repository's rules. Method: each rule is a pure function over file contents. It runs on
 * the whole repository, and on planted violations, because a rule that checks no file would pass as well.
 */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { checkAnnotations } from "./annotations.ts";
import { checkFileNames } from "./documents.ts";
import { checkFolderLayers, checkSizes, findCycles, findMutualFolders } from "./folders.ts";
import { checkLinks, checkName, checkReasons, checkTopLevel, checkVersions, dependenciesOf } from "./house.ts";
import { LABELS_PATH, checkLabels, definedLabels } from "./labels.ts";
import { checkLayers, importsOf } from "./layers.ts";
import { READERS, checkMessages } from "./messages.ts";
import { ROOT, type Violation, readRepo } from "./repo.ts";

const files = readRepo();
const sources = files.filter((file) => /\.tsx?$/.test(file.path));
const manifests = files.filter((file) => file.path.endsWith("package.json"));
const declared = new Map(
  manifests.map((file) => [file.path.replace(/\/?package\.json$/, ""), new Set(dependenciesOf(file).keys())]),
);

const describeAll = (violations: readonly Violation[]): string[] =>
  violations.map((violation) => `${violation.path}: [${violation.rule}] ${violation.message}`);

const plant = (path: string, text: string): string[] => checkLayers({ path, text }).map((violation) => violation.rule);

describe("layers", () => {
  it("are respected in the repository", () => {
    expect(sources.length).toBeGreaterThan(50);
    const found = sources.flatMap((file) =>
      checkLayers(file, declared.get(file.path.split("/").slice(0, 2).join("/"))),
    );
    expect(describeAll(found)).toEqual([]);
  });

  it.each([
    ["libs/raft/src/x.ts", `import { readFile } from "node:fs";`, "purity"],
    ["libs/mvcc/src/x.ts", `const t = Date.now();`, "purity"],
    ["libs/scheduling/src/x.ts", `const r = Math.random();`, "purity"],
    ["services/controllers/src/workloads/deployment/decide.ts", `setTimeout(f, 1);`, "purity"],
    ["libs/api/src/x.ts", `import { X } from "@trireme/client";`, "layers"],
    ["libs/api/src/x.ts", `import { X } from "@trireme/contracts";`, "layers"],
    ["libs/api/src/x.ts", `import { X } from "@trireme/api-machinery";`, "layers"],
    ["libs/contracts/src/x.ts", `import { X } from "@trireme/api-machinery";`, "layers"],
    ["libs/contracts/src/x.ts", `const t = Date.now();`, "purity"],
    ["libs/api-machinery/src/x.ts", `import { readFile } from "node:fs";`, "purity"],
    ["libs/client/src/x.ts", `import { X } from "@trireme/apiserver";`, "layers"],
    ["libs/pki/src/x.ts", `import { X } from "@trireme/machine";`, "layers"],
    ["libs/machine/src/x.ts", `import { X } from "@trireme/cli";`, "layers"],
    ["services/supervisor/src/x.ts", `import { X } from "@trireme/cli";`, "layers"],
    ["services/scheduler/src/x.ts", `import { X } from "@trireme/apiserver";`, "layers"],
    ["services/dns/src/x.ts", `import {\n  X,\n  Y,\n} from "@trireme/node-agent";`, "layers"],
    ["services/dns/src/x.ts", `import { X } from "@trireme/api/src/x.ts";`, "inside"],
    ["services/dns/src/x.ts", `import { X } from "../../cli/src/x.ts";`, "inside"],
    ["services/dns/src/x.ts", `const m = await import("nats");`, "isolation"],
    ["libs/controller/src/x.ts", `import { Registry } from "prom-client";`, "isolation"],
    ["services/dns/src/x.ts", `import { X } from "@trireme/fixtures";`, "layers"],
    ["libs/raft/src/x.ts", `import { X } from "../testing/sim.ts";`, "layers"],
  ])("detect a planted violation in %s: %s", (path, text, rule) => {
    expect(plant(path, text)).toContain(rule);
  });

  it("accept allowed imports", () => {
    expect(plant("libs/raft/src/x.ts", `import { assert } from "@trireme/base"; // not Date.now()`)).toEqual([]);
    expect(plant("services/control/src/x.ts", `import { createApiserver } from "@trireme/apiserver";`)).toEqual([]);
    expect(plant("libs/bus/src/x.ts", `import { connect } from "nats";`)).toEqual([]);
    expect(plant("services/dns/src/zone/x.ts", `import { X } from "../records.ts";`)).toEqual([]);
  });

  it("detect all forms of imports", () => {
    const text = `import a from "a";\nimport type { B } from "b";\nexport * from "c";\nimport "d";\nawait import("e");`;
    expect(importsOf(text)).toEqual(["a", "b", "c", "d", "e"]);
  });

  it("report undeclared dependencies", () => {
    const found = checkLayers({ path: "libs/base/src/x.ts", text: `import x from "left-pad";` }, new Set());
    expect(found.map((violation) => violation.rule)).toContain("declared");
  });
});

describe("the repository", () => {
  it("pins each dependency to one version", () => {
    expect(manifests.length).toBeGreaterThan(20);
    expect(describeAll(checkVersions(manifests))).toEqual([]);
    const two = [
      { path: "a/package.json", text: `{"dependencies":{"x":"1.0.0","y":"^1.0.0"}}` },
      { path: "b/package.json", text: `{"dependencies":{"x":"1.0.1"}}` },
    ];
    expect(checkVersions(two).map((violation) => violation.rule)).toEqual(["pinned", "one version"]);
  });

  it("documents the reason for each runtime dependency", () => {
    const page = files.find((file) => file.path === "docs/reference/internals/dependencies.md")!;
    expect(describeAll(checkReasons(page, manifests))).toEqual([]);
    const text = `{"dependencies":{"x":"1.0.0","y":"1.0.0"},"devDependencies":{"z":"1.0.0"}}`;
    const planted = { path: "a.md", text: "- `x`: a reason.\n- `y`:\n- `z`: a reason.\n" };
    expect(checkReasons(planted, [{ path: "libs/a/package.json", text }]).map(({ message }) => message)).toEqual([
      "add a line with the reason for y",
      "remove z, which is not a runtime dependency",
    ]);
  });

  it("has specific file names in kebab case", () => {
    expect(describeAll(sources.flatMap((file) => checkName(file.path)))).toEqual([]);
    expect([...checkName("libs/x/src/utils.ts"), ...checkName("libs/x/src/FooBar.ts")]).toHaveLength(2);
  });

  it("has no broken links in documents", () => {
    const documents = files.filter((file) => file.path.endsWith(".md"));
    expect(documents.length).toBeGreaterThan(3);
    const exists = (path: string): boolean => existsSync(join(ROOT, path));
    expect(describeAll(documents.flatMap((file) => checkLinks(file, exists)))).toEqual([]);
    expect(checkLinks({ path: "README.md", text: "[x](nowhere.md)" }, exists)).toHaveLength(1);
  });

  it("names only existing files in designs", () => {
    const paths = sources.map((file) => file.path);
    const designs = files.filter((file) => file.path.endsWith("DESIGN.md"));
    expect(describeAll(designs.flatMap((file) => checkFileNames(file, paths)))).toEqual([]);
    expect(checkFileNames({ path: "DESIGN.md", text: "`tidy/repo.ts`, `idy/repo.ts`" }, paths)).toHaveLength(1);
  });

  it("has only the top-level entries of the design", () => {
    const tracked = execFileSync("git", ["ls-files"], { cwd: ROOT, encoding: "utf8" }).split("\n");
    const entries = [...new Set(tracked.filter(Boolean).map((path) => path.split("/")[0]!))];
    expect(describeAll(checkTopLevel(entries))).toEqual([]);
    expect(checkTopLevel(["scripts"])).toHaveLength(1);
  });

  it("has a DESIGN.md in every package", () => {
    const packages = [...declared.keys()].filter((dir) => /^(libs|services)\//.test(dir));
    expect(packages.filter((dir) => !existsSync(join(ROOT, dir, "DESIGN.md")))).toEqual([]);
  });
});

describe("annotations and labels", () => {
  it("are spelled out only in their table", () => {
    expect(describeAll(sources.flatMap(checkAnnotations))).toEqual([]);
  });

  it.each([
    ['const A = "trireme.dev/stopped";', 1],
    ['const A = "trireme.io/not-in-the-table";', 1],
    ['const A = "trireme.dev/server-name";', 1],
    ['const a = "network.trireme.dev/" + name;', 1],
    ["const a = `trireme.dev/${name}`;", 1],
    [String.raw`const A = /trireme\.dev\/stopped$/;`, 1],
    ['/** Like trireme.dev/stopped. */\nconst A = "trireme.dev/v1";', 0],
  ])("are detected in %s", (text, violations) => {
    expect(checkAnnotations({ path: "services/ui/src/x.tsx", text })).toHaveLength(violations);
  });
});

describe("folder layers", () => {
  it("are respected in the repository", () => {
    expect(describeAll(sources.flatMap(checkFolderLayers))).toEqual([]);
  });

  it.each([
    ["state-store/src/wal/x.ts", `import { X } from "../replica/x.ts";`, 1],
    ["state-store/src/errors.ts", `import { X } from "./grpc/x.ts";`, 1],
    ["state-store/src/grpc/x.ts", `import { X } from "../app.ts";`, 1],
    ["state-store/src/grpc/x.ts", `import { X } from "../wal/x.ts";\nimport { Y } from "../errors.ts";`, 0],
    ["state-store/src/app.ts", `import { X } from "./grpc/x.ts";`, 0],
    ["state-store/src/wal/x.test.ts", `import { X } from "../replica/x.ts";`, 0],
    ["apiserver/src/registry/x.ts", `import type { X } from "../auth/x.ts";`, 1],
    ["apiserver/src/http/x.ts", `import { X } from "../trust/sealing/x.ts";`, 1],
    ["apiserver/src/trust/join/x.ts", `import { X } from "../../http/x.ts";`, 0],
    ["apiserver/src/egress/x.ts", `import { X } from "../pipeline/x.ts";`, 1],
    ["node-agent/src/model/x.ts", `import { X } from "../runtime/x.ts";`, 1],
    ["node-agent/src/traffic/proxy/x.ts", `import { X } from "../../pods/x.ts";`, 1],
    ["controllers/src/shared/x.ts", `import { X } from "../workloads/job/x.ts";`, 1],
    ["cli/src/admin/machine/x.ts", `import { X } from "../../lab/local/x.ts";`, 1],
    ["cli/src/lab/local/x.ts", `import { X } from "../../admin/machine/x.ts";`, 1],
    ["cli/src/kubectl/objects/x.ts", `import { X } from "../pods/x.ts";`, 1],
    ["ui/src/components/x.tsx", `import { X } from "../pages/x.tsx";`, 1],
    ["../libs/api/src/schema/x.ts", `import { X } from "../groups/core/x.ts";`, 1],
    ["../libs/api/src/groups/apps/x.ts", `import { X } from "../../behaviors.ts";`, 1],
    ["../libs/api-machinery/src/rules/x.ts", `import { X } from "../custom-schema/x.ts";`, 1],
    ["../libs/compose/src/load/x.ts", `import { X } from "../convert/x.ts";`, 1],
  ])("detect upward imports in %s: %s", (path, text, violations) => {
    expect(checkFolderLayers({ path: join("services", path), text })).toHaveLength(violations);
  });
});

describe("folders", () => {
  it("are small, and do not import each other", () => {
    expect(describeAll([...checkSizes(sources), ...findMutualFolders(sources)])).toEqual([]);
  });

  it("are reported if they are too large, or their package has no layers", () => {
    const planted = Array.from({ length: 26 }, (_, i) => ({ path: `libs/x/src/a/${i}.ts`, text: "\n".repeat(200) }));
    expect(checkSizes(planted).map(({ path }) => path)).toEqual(["libs/x/src/a", "libs/x"]);
    expect(checkSizes(planted.slice(2))).toEqual([]);
  });

  it("are reported if they import each other, also through subfolders", () => {
    const planted = [
      { path: "libs/x/src/a/deep/one.ts", text: `import { Y } from "../../b/two.ts";\nimport { Z } from "../up.ts";` },
      { path: "libs/x/src/a/up.ts", text: `import { X } from "./deep/other.ts";` },
      { path: "libs/x/src/b/three.ts", text: `import type { X } from "../a/four.ts";` },
    ];
    expect(findMutualFolders(planted).map(({ path }) => path)).toEqual(["libs/x/src/b/three.ts"]);
  });
});

describe("import cycles", () => {
  it("do not exist", () => {
    expect(describeAll(findCycles(sources))).toEqual([]);
  });

  it("are detected, also through type imports", () => {
    const planted = [
      { path: "a/x.ts", text: `import type { Y } from "./y.ts";` },
      { path: "a/y.ts", text: `import { Z } from "../b/z.ts";` },
      { path: "b/z.ts", text: `export { X } from "../a/x.ts";` },
      { path: "b/free.ts", text: `import { X } from "../a/x.ts";` },
    ];
    expect(findCycles(planted).map(({ message }) => message)).toEqual([
      "import cycle: a/x.ts -> a/y.ts -> b/z.ts -> a/x.ts",
    ]);
  });
});

describe("labels", () => {
  const defined = definedLabels(files.find((file) => file.path === LABELS_PATH)!.text);

  it("are all explained", () => {
    expect(defined.size).toBeGreaterThan(50);
    expect(describeAll(files.flatMap((file) => checkLabels(file, defined)))).toEqual([]);
  });

  it("are detected in comments, strings and documents, but not in code", () => {
    const planted = "// Keeps B99.\nconst T2 = 1;\nit(`S77: x`);\n// 12:T3:4, v1.S8 and L4 are no labels.";
    expect(checkLabels({ path: "a.ts", text: planted }, defined).map(({ message }) => message.slice(0, 3))).toEqual([
      "B99",
      "S77",
    ]);
    expect(checkLabels({ path: "a.md", text: "See B99." }, defined)).toHaveLength(1);
  });
});

describe("messages", () => {
  it("are searched only where foreign text enters", () => {
    const found = sources.flatMap(checkMessages);
    expect(describeAll(found.filter(({ path }) => !(path in READERS)))).toEqual([]);
    expect(Object.keys(READERS).filter((path) => !found.some((one) => one.path === path))).toEqual([]);
  });

  it.each([
    `if (error.message.includes("is not empty")) retry();`,
    `const isLost = message?.endsWith("was lost");`,
    `const isFull = /no space/.test(errorFrom(thrown).message);`,
    `const [, name] = NAME.exec(status.message ?? "") ?? [];`,
  ])("detect a planted violation: %s", (text) => {
    expect(checkMessages({ path: "libs/health/src/x.ts", text })).toHaveLength(1);
    expect(checkMessages({ path: "libs/health/src/x.test.ts", text })).toEqual([]);
  });
});
