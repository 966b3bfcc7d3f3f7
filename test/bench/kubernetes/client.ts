// A client for both APIs that leaves the CPU to the servers: HTTP/1.1, no retries, and no decoding unless requested.
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { createSecureContext } from "node:tls";
import { sleep } from "@trireme/base";
import { PORTS } from "@trireme/machine";

const NEWLINE = 0x0a;
const TIMEOUT_MS = 240_000;
const POLL_MS = 200;

/** PEM texts. */
export interface Credentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface Reply {
  readonly status: number;
  readonly chunks: readonly Buffer[];
}

export const isOk = ({ status }: Reply): boolean => status >= 200 && status < 300;

export const textOf = ({ chunks }: Reply): string => Buffer.concat(chunks).toString();

/** Decodes a reply. Throws unless it reports success. */
export function decode<T>(reply: Reply): T {
  if (!isOk(reply)) throw new Error(`status ${reply.status}: ${textOf(reply)}`);
  return JSON.parse(textOf(reply)) as T;
}

/** Waits for a condition. Throws on a timeout. */
export async function until(what: string, condition: () => boolean | Promise<boolean>, pollMs = POLL_MS) {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await sleep(pollMs);
  }
}

export class Client {
  private readonly host: string;
  private readonly agent: Agent;

  constructor(host: string, credentials: Credentials) {
    this.host = host;
    this.agent = new Agent({ keepAlive: true, secureContext: createSecureContext(credentials) });
  }

  /** Sends a request. A failed connection has the status 0. */
  send(method: string, path: string, body?: object, type = "application/json"): Promise<Reply> {
    return new Promise((resolve) => {
      const fail = (error: Error): void => resolve({ status: 0, chunks: [Buffer.from(error.message)] });
      const headers = body === undefined ? {} : { "content-type": type };
      request({ host: this.host, port: PORTS.https, agent: this.agent, method, path, headers }, (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk));
        response.on("end", () => resolve({ status: response.statusCode!, chunks })).on("error", fail);
      })
        .on("error", fail)
        .end(JSON.stringify(body));
    });
  }

  /** Like {@link send}, but decodes the reply and throws on failure. */
  async call<T>(method: string, path: string, body?: object, type?: string): Promise<T> {
    return decode<T>(await this.send(method, path, body, type));
  }

  /** Creates a namespace, and waits for the objects that its pods need. Returns its path. */
  async createNamespace(name: string): Promise<string> {
    await this.call("POST", "/api/v1/namespaces", { metadata: { name } });
    const path = `/api/v1/namespaces/${name}`;
    for (const object of ["serviceaccounts/default", "configmaps/kube-root-ca.crt"]) {
      await until(object, async () => isOk(await this.send("GET", `${path}/${object}`)));
    }
    return path;
  }

  /**
   * Calls `onLine` for each later event of a collection. Resolves once the watch is open, with a function that closes
   * it. If the server closes it first, the process fails with an uncaught error.
   */
  async watch(path: string, onLine: (line: Buffer) => void): Promise<() => void> {
    const { metadata } = await this.call<{ metadata: { resourceVersion: string } }>("GET", `${path}?limit=1`);
    const query = `${path}?watch=true&allowWatchBookmarks=true&resourceVersion=${metadata.resourceVersion}`;
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: this.host, port: PORTS.https, agent: this.agent, path: query }, resolve)
        .on("error", reject)
        .end();
    });
    if (response.statusCode !== 200) throw new Error(`watch of ${path}: status ${response.statusCode}`);
    let rest: Buffer = Buffer.alloc(0);
    response.on("data", (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      for (let end = rest.indexOf(NEWLINE); end >= 0; end = rest.indexOf(NEWLINE)) {
        onLine(rest.subarray(0, end));
        rest = rest.subarray(end + 1);
      }
    });
    const fail = (): never => {
      throw new Error(`watch of ${path} ended early`);
    };
    response.on("close", fail);
    return () => void response.off("close", fail).destroy();
  }
}
