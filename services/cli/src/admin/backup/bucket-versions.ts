/** Checks whether the cluster's key can destroy the old versions of a bucket. restic and rclone cannot try that. */
import { createHmac, hash } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { errorFrom } from "@trireme/base";
import { proxyVariables } from "@trireme/contracts";
import type { Credentials } from "../../projects/volumes/backup-settings.ts";

const PROBE = "version-probe";
const TIMEOUT_MS = 20_000;
const AMAZON_REGION = /^s3[.-](?:dualstack\.)?([a-z0-9-]+)\.amazonaws\.com$/;
const CONSEQUENCE = 'so root on a server can destroy all backups; see the guide "Keep backups safe from a break-in"';

/** Writes an empty file to the bucket `s3:URL`, and tries to delete its version. Returns the result for the user. */
export async function checkVersions(root: string, credentials: Credentials): Promise<string> {
  const url = new URL(`${root.slice("s3:".length)}/${PROBE}`);
  const unknown = (cause: string): string => `warning: failed to check whether the bucket keeps old versions: ${cause}`;
  try {
    const written = await send("PUT", url, credentials);
    if (written.statusCode !== 200) return unknown(`HTTP ${written.statusCode}`);
    const version = String(written.headers["x-amz-version-id"] ?? "null");
    const ofVersion = new URL(`?versionId=${encodeURIComponent(version)}`, url);
    const status = version === "null" ? undefined : (await send("DELETE", ofVersion, credentials)).statusCode;
    if (status === 200 || status === 204) return `warning: this key can delete old versions, ${CONSEQUENCE}`;
    // A denial proves nothing if the key can delete no file at all, which the cluster needs for its locks.
    const removal = (await send("DELETE", url, credentials)).statusCode;
    if (status === undefined) return `warning: the bucket keeps no old versions, ${CONSEQUENCE}`;
    if (status !== 403 || removal !== 204) return unknown(`HTTP ${status === 403 ? removal : status}`);
    return "the bucket keeps old versions, and has refused to delete one for this key";
  } catch (thrown) {
    return unknown(errorFrom(thrown).message);
  }
}

async function send(method: string, url: URL, credentials: Credentials): Promise<http.IncomingMessage> {
  const { Agent, request } = url.protocol === "https:" ? { Agent: HttpsAgent, request: httpsRequest } : http;
  const agent = new Agent({ proxyEnv: proxyVariables(process.env) });
  const headers = signedHeaders(method, url, credentials, Date.now());
  try {
    const sent = request(url, { agent, headers, method, signal: AbortSignal.timeout(TIMEOUT_MS) }).end();
    const [response] = (await once(sent, "response")) as [http.IncomingMessage];
    await once(response.resume(), "end");
    return response;
  } finally {
    agent.destroy();
  }
}

/** Returns the headers of AWS Signature Version 4, for a request without a body and with at most one parameter. Pure. */
export function signedHeaders(method: string, url: URL, credentials: Credentials, now: number): Record<string, string> {
  const read = (key: string): string | undefined => credentials.get(key)?.toString();
  const time = new Date(now).toISOString().replaceAll(/[-:]|\.\d+/g, "");
  const region = read("AWS_DEFAULT_REGION") ?? AMAZON_REGION.exec(url.host)?.[1] ?? "us-east-1";
  const scope = [time.slice(0, 8), region, "s3", "aws4_request"];
  const token = read("AWS_SESSION_TOKEN");
  const body = hash("sha256", "");
  // The signature needs them sorted by name.
  const headers = {
    host: url.host,
    "x-amz-content-sha256": body,
    "x-amz-date": time,
    ...(token && { "x-amz-security-token": token }),
  };
  const names = Object.keys(headers).join(";");
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`);
  const canonical = [method, url.pathname, url.search.slice(1), ...lines, "", names, body].join("\n");
  const text = ["AWS4-HMAC-SHA256", time, scope.join("/"), hash("sha256", canonical)].join("\n");
  let signature = Buffer.from(`AWS4${read("AWS_SECRET_ACCESS_KEY")}`);
  for (const part of [...scope, text]) signature = createHmac("sha256", signature).update(part).digest();
  const fields = [`Credential=${read("AWS_ACCESS_KEY_ID")}/${scope.join("/")}`, `SignedHeaders=${names}`];
  return { ...headers, authorization: `AWS4-HMAC-SHA256 ${fields.join(", ")}, Signature=${signature.toString("hex")}` };
}
