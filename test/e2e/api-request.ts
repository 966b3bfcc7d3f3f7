import { readFileSync } from "node:fs";
import { request } from "node:https";

/** Any Kubernetes object as JSON. */
// oxlint-disable-next-line typescript/no-explicit-any
export type Any = any;

/** A client certificate with the CA to check the server against. */
export interface Identity {
  readonly ca: string | Buffer;
  readonly cert?: string | Buffer;
  readonly key?: string | Buffer;
}

/** Reads the certificate of a server's component, e.g. `scheduler`. */
export function serverIdentity(cluster: string, server: string, part: string): Identity {
  const pki = `/var/lib/trireme/${cluster}/hosts/${server}/pki`;
  const read = (name: string): Buffer => readFileSync(`${pki}/${name}`);
  return { ca: read("ca.crt"), cert: read(`${part}.crt`), key: read(`${part}.key`) };
}

/** Returns a copy of the identity that trusts the node CA, for connections to agents. */
export function towardsNodes<T extends Identity>(identity: T, cluster: string): T {
  return { ...identity, ca: readFileSync(`/var/lib/trireme/${cluster}/pki/node-ca.crt`) };
}

/** Sends an HTTPS request on a new connection, and parses a JSON body. */
export function apiRequest(
  address: string,
  identity: Identity,
  options: { method: string; path: string; headers?: Record<string, string>; body?: unknown; timeoutMs?: number },
): Promise<{ status: number; body: Any }> {
  const [host, port] = address.replace(/^https:\/\//, "").split(":");
  const body = options.body === undefined ? undefined : JSON.stringify(options.body);
  return new Promise((resolve, reject) => {
    const req = request(
      {
        host,
        port: Number(port),
        method: options.method,
        path: options.path,
        agent: false,
        timeout: options.timeoutMs ?? 10_000,
        ...identity,
        headers: { "content-type": "application/json", ...options.headers },
      },
      (res) => {
        let text = "";
        res.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
        res.on("error", reject);
        res.on("end", () => {
          let parsed: Any = text;
          if (String(res.headers["content-type"]).includes("json")) parsed = JSON.parse(text);
          resolve({ status: res.statusCode ?? 0, body: parsed });
        });
      },
    );
    req.on("timeout", () => req.destroy(new Error(`no response from ${address}`)));
    req.on("error", reject);
    req.end(body);
  });
}
