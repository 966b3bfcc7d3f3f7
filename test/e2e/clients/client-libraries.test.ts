/**
 * Goal: client libraries for other languages work unchanged. Method: a script for each library, installed from its
 * usual package, creates, watches, lists, patches and deletes objects, reads logs and runs a command in a pod.
 */
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { closureOf } from "../../../deploy/images/debian-closure.ts";
import { openDebianArchive } from "../../../deploy/images/debian.ts";
import { ROOT, ensureCluster, freshNamespace, kubeconfig, leaveNamespace } from "../cluster.ts";
import { must } from "../process.ts";

const NS = "client-libraries";
const IMAGE = "trireme.local/hello:1";
const SCRIPTS = join(import.meta.dirname, "libraries");

/** Downloads a Debian package and its dependencies without installing them. Returns the Python module path. */
async function pythonModules(name: string): Promise<string> {
  const dir = join(ROOT, ".tools", name);
  const root = join(dir, "root");
  if (!existsSync(root)) {
    mkdirSync(dir, { recursive: true });
    const archive = openDebianArchive(dir, () => undefined);
    const packages = closureOf([name], archive.dependencies([name]), new Set(["python3", "libc6"]));
    const files = archive.files(packages);
    archive.fetch(packages, files);
    const unpacked = `${root}-new`;
    rmSync(unpacked, { recursive: true, force: true });
    for (const file of files.values()) await must("dpkg-deb", ["-x", join(dir, "debs", file), unpacked]);
    await must("mv", [unpacked, root]);
  }
  return join(root, "usr/lib/python3/dist-packages");
}

/** Installs an npm package and returns the path of its program. */
async function npmPackage(name: string, version: string, program: string): Promise<string> {
  const dir = join(ROOT, `.tools/${name.replace("/", "-")}-${version}`);
  const entry = join(dir, "node_modules", name, program);
  if (!existsSync(entry)) {
    mkdirSync(dir, { recursive: true });
    await must("npm", ["i", "--prefix", dir, "--ignore-scripts", `${name}@${version}`], { timeoutMs: 120_000 });
  }
  return entry;
}

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
});
afterAll(() => leaveNamespace(NS));

describe.concurrent("client libraries", () => {
  it("python3-kubernetes", async () => {
    const env = { KUBECONFIG: await kubeconfig(), PYTHONPATH: await pythonModules("python3-kubernetes") };
    const args = [join(SCRIPTS, "client.py"), NS, IMAGE];
    const output = await must("/usr/bin/python3", args, { env, timeoutMs: 150_000 });
    expect(output.split("\n")).toEqual([
      "created",
      "watched",
      "listed",
      "executed",
      "read logs",
      "patched",
      "deleted",
      "",
    ]);
  });

  it("@kubernetes/client-node", async () => {
    const entry = await npmPackage("@kubernetes/client-node", "2.0.0", "dist/index.js");
    const env = { KUBECONFIG: await kubeconfig() };
    const args = [join(SCRIPTS, "client.mjs"), entry, NS, IMAGE];
    const output = await must(process.execPath, args, { env, timeoutMs: 150_000 });
    expect(output.split("\n")).toEqual(["watched", "executed", "read logs", "patched", "deleted", ""]);
  });
});
