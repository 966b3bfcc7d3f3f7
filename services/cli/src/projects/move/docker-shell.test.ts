import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { docker } from "../volumes/docker.ts";
import { openDockerShell } from "./docker-shell.ts";

vi.mock("../volumes/docker.ts", () => ({ docker: vi.fn(), mountOption: () => "--mount" }));

const OWN_ARCHITECTURE = process.arch.replace("x64", "amd64");
let root: string;

beforeEach(() => {
  root = mkdtempSync(`${tmpdir()}/docker-shell-`);
  mkdirSync(`${root}/runtime/images`, { recursive: true });
  vi.stubEnv("TRIREME_ROOT", root);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

/** Runs a script on an engine. Returns its image, the archive that was imported, and the images that were removed. */
async function runOn(architecture: string) {
  const seen = { image: "", archive: "", removed: [] as string[] };
  vi.mocked(docker).mockImplementation(async (args, stdin) => {
    if (args[0] === "import") seen.archive = (await buffer(stdin as AsyncIterable<Buffer>)).toString();
    if (args[0] === "run") seen.image = args[args.indexOf("--mount") + 1]!;
    if (args[0] === "rmi") seen.removed.push(args.at(-1)!);
    return args[0] === "version" ? architecture : "imported";
  });
  await using shell = await openDockerShell();
  await shell.run({ type: "volume", source: "data" }, "true");
  return seen;
}

it("runs the client's own busybox, and removes its image", async () => {
  writeFileSync(`${root}/runtime/images/busybox`, "the pinned program");
  const archive = expect.stringContaining("the pinned program");
  expect(await runOn(OWN_ARCHITECTURE)).toEqual({ image: "imported", archive, removed: ["imported"] });
});

it("runs Docker's official image if the client has no busybox for the engine", async () => {
  const expected = { image: "docker.io/library/busybox:stable", archive: "", removed: [] };
  expect(await runOn(OWN_ARCHITECTURE)).toEqual(expected);
  writeFileSync(`${root}/runtime/images/busybox`, "the pinned program");
  expect(await runOn("s390x")).toEqual(expected);
});
