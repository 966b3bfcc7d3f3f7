// Goal: a link that a pod leaves in a mounted folder gives it no other file. Method: projects in real folders.
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { watchRulesOf } from "@trireme/compose";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { readProject } from "../../shared/compose/read.ts";
import { type Destination, syncPaths } from "../watch/sync.ts";
import { buildForProject } from "./build.ts";
import { planFills } from "./fill.ts";
import { readSource } from "./source.ts";

const SITE = "volumes: [./site:/site:ro]";
const OUTSIDE = / is a link to .*, which is outside of /;

let top: string;
/** Wraps each opening of a file, so that a test can win the race. */
const race = vi.hoisted(() => ({ around: (_path: unknown, open: () => unknown) => open() }));

vi.mock("node:fs", async (original) => {
  const real = await original<typeof fs>();
  const raced =
    (open: (...args: never[]) => unknown) =>
    (...args: never[]) =>
      race.around(args[0], () => open(...args));
  return { ...real, openSync: raced(real.openSync), readFileSync: raced(real.readFileSync) };
});
vi.mock("../../kubectl/pods/exec.ts", () => ({
  exec: (...args: { stdin: AsyncIterable<Buffer> }[]) => text(args[3]!.stdin).then(() => 0),
}));

beforeEach(() => {
  top = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "tri-links-")));
  race.around = (_, open) => open();
  put({ "../root/key": "KEY=private", ".env": "KEY=private", "other/key": "KEY=private", "site/a/key": "KEY=public" });
  return () => fs.rmSync(top, { recursive: true });
});

const at = (path: string): string => join(top, "shop", path);

/** Writes files of the project. A content that starts with an arrow makes a link. */
function put(files: Record<string, string>): void {
  for (const [path, content] of Object.entries(files)) {
    fs.rmSync(at(path), { recursive: true, force: true });
    fs.mkdirSync(dirname(at(path)), { recursive: true });
    if (content.startsWith("-> ")) fs.symlinkSync(content.slice(3), at(path));
    else fs.writeFileSync(at(path), content);
  }
}

function convert(service: string, rest = "", canShare = false) {
  put({ "compose.yaml": `services: {web: {image: a, ${service}}}\n${rest}` });
  const storage = { claims: [], workloads: [], machine: { node: undefined, canShare } };
  return readSource([at(".")], {}).convert("trireme", { storage })!;
}

describe.each(["../../root/key", "../.env", "../other/key"])("a link in a mounted folder to %s", (target) => {
  beforeEach(() => put({ "site/link": `-> ${target}` }));
  const refusal = (): string => `${at("site/link")} is a link to ${at(`site/${target}`)}`;

  it("is not copied", () => expect(() => convert(SITE)).toThrow(refusal()));

  it("is not read while the folder itself is mounted", () => {
    const { objects } = convert(SITE, "", true);
    put({ [`site/${target}`]: "KEY=another value" });
    expect(convert(SITE, "", true).objects).toEqual(objects);
  });

  it.each([
    ["an env file", `${SITE}, env_file: site/link`, ""],
    ["a config", `${SITE}, configs: [a]`, "configs: {a: {file: site/link}}"],
    ["a secret", `${SITE}, secrets: [a]`, "secrets: {a: {file: site/link}}"],
    ["a mounted file", "volumes: [./site:/site, ./site/link:/a.conf:ro]", ""],
    ["a mount in another profile's folder", `volumes: [./site/link:/data]}, off: {profiles: [a], ${SITE}`, ""],
    ["a Dockerfile", `${SITE}, build: {dockerfile: site/link}`, ""],
    ["a secret of a build", `${SITE}, build: {secrets: [a]}`, "secrets: {a: {file: site/link}}"],
    ["a file of another profile's folder", `env_file: site/link}, off: {profiles: [a], ${SITE}`, ""],
  ])("is refused as %s", (_, service, rest) => expect(() => convert(service, rest, true)).toThrow(refusal()));

  it("is refused as an included or extended file", () => {
    put({ [`site/${target}`]: "services: {db: {image: a}}" });
    expect(() => convert(SITE, "include: [site/link]", true)).toThrow(refusal());
    expect(() => convert(`${SITE}, extends: {file: site/link, service: db}`, "", true)).toThrow(refusal());
  });

  it("is refused behind a link of the administrator", () => {
    put({ own: "-> site/link" });
    expect(() => convert(`${SITE}, env_file: own`, "", true)).toThrow(refusal());
  });
});

it.each([
  ["a folder", { "site/b": "-> ../other" }, SITE],
  ["a build context", { "site/b": "-> ../../root" }, "build: site/b"],
  ["a Containerfile", { Containerfile: "-> ../root/key" }, "build: ."],
  ["a folder of data", { data: "-> ../root" }, "volumes: [./data:/data]"],
  ["the default env file", { ".env": "-> ../root/key" }, ""],
  ["an override file", { "compose.override.yaml": "-> ../root/key" }, ""],
  ["a file in a mounted folder outside of the project", { "../www/a": "-> ../root/key" }, "volumes: [../www:/www:ro]"],
])("refuses a link in place of %s", (_, files, service) => {
  put(files);
  expect(() => convert(service)).toThrow(OUTSIDE);
});

it("refuses a build context behind a link whose name is not UTF-8", ({ skip }) => {
  skip(process.platform !== "linux", "other systems reject such names");
  const name = Buffer.from([0xff]);
  fs.symlinkSync("../../root", Buffer.concat([Buffer.from(at("site/")), name]));
  fs.symlinkSync(name, at("site/b"));
  // Node decodes the name as that of this folder.
  put({ "site/\uFFFD/key": "KEY=public" });
  expect(() => convert(`${SITE}, build: site/b`, "", true)).toThrow("has a link whose target cannot be checked");
});

it("mounts a folder that the administrator has moved to another disk", () => {
  put({ data: "-> ../root" });
  expect(convert("volumes: [./data:/data]", "", true).volumes).toMatchObject([{ folder: { path: at("data") } }]);
});

it("refuses a link out of a folder of manifests", () => {
  put({ "site/a.yaml": "-> ../other/key" });
  expect(() => readSource([at("site")], {})).toThrow(OUTSIDE);
});

it.each(["env_file: ../blog/site/app/key", "volumes: [../blog/site/app:/c:ro]"])(
  "refuses a link in a folder that another project mounts (%s)",
  (service) => {
    put({ "../blog/site/app": "-> ../../root" });
    convert(service);
    expect(() =>
      readSource([at(".")], {})
        .inCluster([], [at("../blog/site")])
        .convert("trireme"),
    ).toThrow(OUTSIDE);
  },
);

it.runIf(process.platform === "linux")("announces a path through /proc, which differs for the node", () => {
  const path = `/proc/self/root${at("site")}`;
  put({ data: `-> ${path}` });
  expect(convert(`volumes: ["${path}:/a", ./data:/b]`, "", true).access.map(({ action }) => action)).toEqual([
    `reads and writes ${path}`,
    `reads and writes ${path} (through the link ./data)`,
  ]);
});

it("runs the builder in an empty folder, where no link has the name of a URL", async () => {
  put({ "../bin/docker": '#!/bin/sh\n[ "$1" = version ] || { echo "found [$(ls -A)]" >&2; exit 1; }' });
  fs.chmodSync(at("../bin/docker"), 0o755);
  vi.stubEnv("PATH", `${at("../bin")}:${process.env["PATH"]}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const progress = { step: (_: string, work: () => unknown) => work(), note() {} };
  const { builds } = convert('build: "git@a"');
  await expect(buildForProject({} as never, builds, ["amd64"], progress as never)).rejects.toThrow("found []");
});

it("does not read a device", () => {
  put({ "../device": "-> /dev/null" });
  expect(() => convert("env_file: ../device")).toThrow("is not a regular file");
});

it("follows links within a folder, and those of the machine", () => {
  put({
    "site/b/link": "-> ../a/key",
    "site/c": `-> ${at("site/a")}`,
    "../etc/time": "-> ../zone",
    "../zone": "UTC+7",
  });
  put({ "../common.env": "A=common", "../links/shop": "-> ../shop" });
  const service = `env_file: [../common.env, /dev/null], volumes: [./site:/site:ro, "${top}/etc/time:/time:ro"]`;
  const found = JSON.stringify(convert(service).objects).match(/KEY=public|UTC\+7/g);
  expect(found?.toSorted()).toEqual(["KEY=public", "KEY=public", "KEY=public", "UTC+7"]);
  convert(SITE);
  expect(JSON.stringify(readSource([at("../links/shop")], {}).convert("trireme"))).toContain("KEY=public");
});

it.each([process.platform, "win32"])("detects a folder that is a link only while a file is opened (%s)", (platform) => {
  const spy = vi.spyOn(process, "platform", "get").mockReturnValue(platform as NodeJS.Platform);
  onTestFinished(() => spy.mockRestore());
  convert(SITE);
  race.around = (path, open) => {
    if (path !== at("site/a/key")) return open();
    put({ "site/a": "-> ../other" });
    const opened = open();
    fs.unlinkSync(at("site/a"));
    put({ "site/a/key": "KEY=public" });
    return opened;
  };
  expect(() => convert(SITE)).toThrow(/changed while it was opened|ELOOP/);
});

it("does not fill a volume from a folder that becomes a link after the plan", async () => {
  const conversion = convert("volumes: [./site/a:/var/lib/data]");
  const client = { resource: () => ({ list: async () => ({ items: [] }) }) };
  const changes = conversion.objects.map((object) => ({ manifest: { object }, result: "created" }));
  const [fill] = await planFills(client as never, "shop", { changes: changes as never, conversion }, {} as never);
  put({ "site/a": "-> ../../root" });
  await expect(Readable.from(fill!.source!.read(() => {})).toArray()).rejects.toThrow(OUTSIDE);
});

it("does not sync a watched file whose folder has become a link", async () => {
  convert(`${SITE}, develop: {watch: [{action: sync, path: site, target: /app}]}`);
  const [rule] = watchRulesOf(readProject([at(".")], {}));
  const sync = () => syncPaths({ pod: { metadata: {} } } as Destination, rule!, [at("site/a/key")]);
  await sync();
  put({ "site/a": "-> ../other" });
  await expect(sync()).rejects.toThrow(OUTSIDE);
});
