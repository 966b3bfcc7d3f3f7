/** Goal: without a cluster, the dry run describes what `tri up` would do with the folders of this machine. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { findCluster } from "../../lab/local/state.ts";
import { upCommand } from "./up.ts";

const CLUSTER = "dry-run";
const home = process.cwd();
let folder: string;

beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), "shop-")));
  process.chdir(folder);
  // Without a PATH, the command does not find the machine's Docker.
  vi.stubEnv("PATH", folder);
});

afterEach(() => {
  process.chdir(home);
  vi.unstubAllEnvs().restoreAllMocks();
  rmSync(folder, { recursive: true });
});

async function dryRun(): Promise<string> {
  let output = "";
  for (const stream of [process.stdout, process.stderr])
    vi.spyOn(stream, "write").mockImplementation((text) => Boolean((output += String(text))));
  await upCommand().parseAsync(["--dry-run", "web", "--cluster", CLUSTER], { from: "user" });
  return output;
}

it("shows that a folder is used in place, and starts no cluster", async () => {
  mkdirSync("data");
  writeFileSync("compose.yaml", "services: {web: {image: shop, volumes: [./data:/data]}}");
  const output = await dryRun();
  expect(output).toContain("web: new, image shop\n");
  expect(output).toContain(`new, mounts ${folder}/data\n`);
  expect(output).not.toMatch(/filled once|copy from|statefulset/);
  expect(findCluster(CLUSTER)).toBeUndefined();
});

it("says what `tri up` would do without a compose file", async () => {
  await expect(dryRun()).rejects.toThrow("would only start the local cluster");
});
