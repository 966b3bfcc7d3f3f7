import { request } from "node:https";
import { networkInterfaces } from "node:os";
import { TriremeError } from "@trireme/base";
import { CA_PATH, certificatesIn, checkApiserverName, fingerprintOf } from "@trireme/pki";
import { firewallHint } from "../firewall/hint.ts";

const RESPONSE_TIMEOUT_MS = 20_000;
/** The largest response contains the CA keys that all servers share: a few kilobytes. */
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024;

/** An HTTP response. */
export interface JoinResponse {
  readonly status: number;
  readonly body: string;
}

/** Parses a server address: `https://HOST:PORT`, `HOST:PORT` or `HOST`. Throws BadRequest if it is malformed. */
export function serverUrl(text: string): URL {
  try {
    const url = new URL(text.includes("://") ? text : `https://${text}`);
    if (url.protocol !== "https:") throw new Error("not https");
    if (url.port === "" && !/:443\/?$/.test(text)) url.port = "6443";
    return url;
  } catch (cause) {
    throw new TriremeError("BadRequest", `--join "${text}" must be https://HOST:6443 of a server`, { cause });
  }
}

/**
 * Fetches the CA's certificate over an unverified connection and compares it with the hash in the token. Throws "CA
 * hash mismatch" if they differ. No secret is sent before this check (attack A26).
 */
export async function pinCa(server: URL, caHash: string, address?: string): Promise<string> {
  // The empty list keeps Node from loading its root certificates.
  const { status, body } = await send(server, {
    method: "GET",
    path: CA_PATH,
    ca: [],
    rejectUnauthorized: false,
    address,
  });
  // Only the pinned certificate is trusted: an interceptor could send its own along with it.
  const offered = status === 200 ? certificatesIn(body) : [];
  const pinned = offered.find((cert) => hashOf(cert) === caHash);
  if (pinned !== undefined) return pinned;
  const found = hashOf(offered[0] ?? "");
  throw new TriremeError(
    "Unauthorized",
    `CA hash mismatch: ${server.host} has ${found === undefined ? `no CA (HTTP ${status})` : `a CA with the hash ${found}`}, but the ` +
      `token expects ${caHash}. The token was not sent. Either the address or the token belongs to another cluster, the token is ` +
      "older than a rotation of the CAs, or the connection is intercepted",
    { reason: "InvalidJoinToken" },
  );
}

/**
 * Sends a join request over a new connection that trusts only the pinned CA. Uses `address` as the source address if it
 * is local, because the server checks the joining machine's address.
 */
export async function postPinned(
  server: URL,
  ca: string,
  path: string,
  { address, body }: { readonly address: string; readonly body: unknown },
): Promise<JoinResponse> {
  const own = Object.values(networkInterfaces()).flatMap((found) => found ?? []);
  const from = own.some((one) => one.address === address) ? { localAddress: address } : {};
  return send(server, { method: "POST", path, ca, rejectUnauthorized: true, ...from }, JSON.stringify(body));
}

interface SendOptions {
  readonly method: string;
  readonly path: string;
  readonly rejectUnauthorized: boolean;
  readonly ca: string | string[];
  readonly localAddress?: string;
  /** Address of the joining machine, for the error message. */
  readonly address?: string | undefined;
}

function hashOf(pem: string): string | undefined {
  try {
    return fingerprintOf(pem);
  } catch {
    return undefined; // Not a certificate.
  }
}

function send(server: URL, { address, ...options }: SendOptions, body = ""): Promise<JoinResponse> {
  return new Promise((resolve, reject) => {
    const fail = (cause: NodeJS.ErrnoException): void => {
      const hint = address === undefined ? "" : firewallHint(cause.code, address, server.port || "443");
      const message = `failed to connect to ${server.host}: ${cause.message}${hint}`;
      reject(new TriremeError("ServiceUnavailable", message, { cause, reason: "ServerUnreachable" }));
    };
    const outgoing = request({
      host: server.hostname,
      port: server.port,
      agent: false,
      // Unlike setTimeout on the request, this option also limits the connection attempt.
      timeout: RESPONSE_TIMEOUT_MS,
      headers: { "content-type": "application/json", "content-length": Buffer.byteLength(body) },
      // Verify only the common name: the address, e.g. of a load balancer, may not be among the certificate's SANs.
      checkServerIdentity: (_, certificate) => checkApiserverName(certificate),
      ...options,
    });
    outgoing.on("timeout", () => {
      const unanswered = Object.assign(new Error("connection timed out"), { code: "ETIMEDOUT" });
      outgoing.destroy(outgoing.socket?.connecting === true ? unanswered : new Error("response timeout"));
    });
    outgoing.on("error", fail);
    outgoing.on("response", (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on("data", (chunk: Buffer) => {
        size += chunk.length;
        if (size > MAX_RESPONSE_BYTES) outgoing.destroy(new Error("response too large"));
        else chunks.push(chunk);
      });
      response.on("error", fail);
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks).toString() }));
    });
    outgoing.end(body);
  });
}
