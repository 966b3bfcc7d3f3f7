// Goal: with WireGuard, no other machine can read or inject pod traffic. Method: see encryption.ts. WireGuard runs in
// user space; machines/virtual-wireguard.test.ts repeats the tests with the kernel's.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll } from "vitest";
import { must } from "../e2e/process.ts";
import { testEncryption } from "./encryption.ts";

const DIR = mkdtempSync(join(tmpdir(), "trireme-encryption-"));
const WIREGUARD = join(import.meta.dirname, "../machines/userspace-wireguard");

afterAll(() => rmSync(DIR, { recursive: true }));

testEncryption({
  run: (script) => must("bash", ["--norc", "-c", `cd ${DIR}\n${script}`]),
  harness: `PATH='${WIREGUARD}:$PATH' ${process.execPath} ${join(import.meta.dirname, "routes-harness.ts")}`,
});
