import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";

const ROOT = join(import.meta.dirname, "../..");

const VIOLATIONS = [
  'import { createServer } from "node:tls";',
  'import { TLSSocket } from "node:tls";',
  'import * as tls from "node:tls";',
  'import { createServer as createHttpsServer } from "node:https";',
  'import { Server } from "node:https";',
  'import https from "node:https";',
  'import { createSecureServer } from "node:http2";',
  "ServerCredentials.createSsl(ca, pairs);",
  "experimental.createCertificateProviderServerCredentials(identity);",
  "server.bindAsync(address, credentials);",
  "server.setSecureContext(files);",
  "server.addContext(host, files);",
  "use(request.socket.authorized);",
  "const { authorized } = socket;",
  "socket.getPeerCertificate();",
  "socket?.getPeerX509Certificate();",
  "call.getAuthContext();",
];

it("forbids other ways to serve TLS and to identify a client than those of libs/pki", () => {
  const cwd = mkdtempSync(join(tmpdir(), "linter-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  copyFileSync(`${ROOT}/.oxlintrc.json`, `${cwd}/.oxlintrc.json`);
  mkdirSync(`${cwd}/services/planted/src`, { recursive: true });
  writeFileSync(`${cwd}/services/planted/src/server.ts`, VIOLATIONS.join("\n"));
  const args = [`${ROOT}/node_modules/oxlint/bin/oxlint`, "--format=unix"];
  const { stdout } = spawnSync(process.execPath, args, { cwd, encoding: "utf8" });
  const reported = [...stdout.matchAll(/server\.ts:(\d+):.*no-restricted-/g)].map(([, line]) => Number(line));
  expect(VIOLATIONS.filter((_, index) => !reported.includes(index + 1))).toEqual([]);
});
