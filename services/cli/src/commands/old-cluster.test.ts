import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { createCa } from "@trireme/pki";
import { afterAll, expect, it } from "vitest";
import { createRecoveryKey } from "../admin/backup/recovery-key.ts";
import { upInDocker } from "../lab/docker/driver.ts";
import { STATE_ROOT } from "../lab/local/state.ts";
import { up } from "../lab/local/up.ts";
import { rejectOldCluster } from "../shared/host/old-cluster.ts";
import { createProgress } from "../shared/progress.ts";
import { createProgram } from "./program.ts";

const root = mkdtempSync(join(tmpdir(), "trireme-old-"));
afterAll(() => rmSync(root, { recursive: true }));

/** The host file is malformed, so that a command which lacks the check starts nothing. */
function dataDir(name: string, ca: string): string {
  const dir = join(root, name);
  mkdirSync(`${dir}/pki`, { recursive: true });
  writeFileSync(`${dir}/pki/ca.crt`, ca);
  for (const file of ["host.json", "cluster.json"]) writeFileSync(`${dir}/${file}`, "malformed");
  return dir;
}

const old = dataDir("old", readFileSync(join(import.meta.dirname, "../../testdata/release-0.4.0-ca.crt"), "utf8"));
writeFileSync(`${root}/key`, createRecoveryKey().identity);

const tri = (line: string) => async () => {
  const args = [...line.split(" "), "--data-dir", old];
  await (await createProgram(args)).parseAsync(args, { from: "user" });
};
/** Returns each path with the time of its last change, and with the bytes of a file. */
const files = () =>
  readdirSync(root, { recursive: true, withFileTypes: true }).map((entry) => {
    const path = join(entry.parentPath, entry.name);
    return [path, statSync(path).ctimeMs, entry.isFile() && readFileSync(path)];
  });

it.each([
  ["server", tri("server")],
  ["agent", tri("agent")],
  ["upgrade", tri("upgrade")],
  ["server recover", tri("server recover --yes")],
  ["cluster restore", tri(`cluster restore FILE --recovery-key-file ${root}/key --name a --address 192.0.2.1 --force`)],
  ["cluster certs rotate", tri("cluster certs rotate --yes")],
  ["up in Docker", () => upInDocker({ cluster: relative(STATE_ROOT, old) }, {} as never, createProgress())],
  ["up", () => up({ cluster: relative(STATE_ROOT, old) }, createProgress())],
])("tri %s refuses a cluster that 0.4.0 created, and changes no file", async (_, run) => {
  const before = files();
  await expect(run()).rejects.toThrow("Trireme 0.4.0 or earlier created");
  expect(files()).toEqual(before);
});

it("accepts a cluster of this release, an empty directory, and a damaged CA, which a restore replaces", async () => {
  for (const dir of [dataDir("new", (await createCa("ca")).cert), root, dataDir("damaged", "")])
    expect(() => rejectOldCluster(dir)).not.toThrow();
});
