import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { gatewayOf } from "@trireme/machine";
import { APISERVER_NAME, createCa, issue, writeKeyPair, writePrivateFile } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import type { Grant } from "../src/backups/gateway/gateway.ts";
import { runGateway } from "../src/backups/gateway/server.ts";

/** Serves a directory or bucket as a server's gateway does, without an apiserver. Its clients choose their access. */
export async function startGateway(dir: string, root: string, credentials: Grant["credentials"]) {
  const host = "127.0.0.1";
  const ca = await createCa("test");
  const pkiDir = join(dir, "pki");
  const pair = await issue({ ca, cn: APISERVER_NAME, sans: [host], server: true, client: true });
  const tls = { ...pair, ca: ca.cert };
  mkdirSync(pkiDir, { recursive: true });
  writePrivateFile(join(pkiDir, "ca.crt"), ca.cert);
  for (const name of ["apiserver", "apiserver-client"]) writeKeyPair(pkiDir, name, pair);
  const lines = new PassThrough({ objectMode: true });
  const started = Promise.withResolvers<number>();
  const send = (value: unknown): void => {
    if (typeof value === "number") return started.resolve(value);
    const [access, claim] = String(value).split(":");
    lines.write(JSON.stringify({ root, credentials, access, path: `volumes/${claim}`, password: `of ${claim}` }));
  };
  const running = runGateway({ address: host, port: 0, dir: join(dir, "tmp"), pkiDir }, { lines, send }, silentLogger);
  const port = await started.promise;
  const accessTo = (access: Grant["access"], claim: string) => {
    return { port, token: `${access}:${claim}`, path: `volumes/${claim}`, password: `of ${claim}` };
  };
  const open = (access: Grant["access"], claim: string, options: Parameters<typeof gatewayOf>[3]) =>
    gatewayOf(host, tls, accessTo(access, claim), options);
  return {
    accessTo,
    open,
    pkiDir,
    target: { ...tls, host, port },
    stop: () => {
      lines.end();
      return running;
    },
  };
}
