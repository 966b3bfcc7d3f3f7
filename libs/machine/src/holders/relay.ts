import { hash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, type OutgoingHttpHeaders, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { readAtMost } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import { type HolderEndpoint, MAX_RESPONSE_BYTES, MAX_SILENCE_MS, classified } from "./endpoint.ts";
import { LISTING_TYPE, RETRY_HEADER } from "./rest-protocol.ts";
import { Repository, type RepositoryOptions } from "../restic.ts";
import type { KeyFile } from "./session-keys.ts";

/** The headers that restic needs. Others, such as Trailer, make `writeHead` throw. */
const RELAYED = ["content-length", "content-range", "content-type"];
/** restic opens five. */
const MAX_CONNECTIONS = 64;

export interface RelayOptions extends Pick<RepositoryOptions, "path" | "cacheDir" | "isConfined" | "signal"> {
  readonly password: string;
  /** Skips the deletion of the snapshots that restic replaces, which the holder would refuse. */
  readonly keepsSnapshots?: boolean;
}

interface Session {
  /** Added to each of restic's requests. */
  readonly headers?: OutgoingHttpHeaders;
  /** restic sees this as the repository's only key. */
  readonly key: KeyFile | undefined;
}

/**
 * Connects restic to a holder through a loopback port with a one-time password, while `work` runs. restic reads the
 * files of pods, so it must not have the node's key. A failure ends it, since it would retry for up to 15 minutes,
 * unless the response marks the failure as transient.
 */
export async function withRelay<T>(
  endpoint: HolderEndpoint,
  options: RelayOptions,
  { headers: own, key }: Session,
  work: (repository: Repository) => Promise<T>,
): Promise<T> {
  const login = `restic:${randomUUID()}`;
  const expected = hash("sha256", `Basic ${btoa(login)}`);
  const failure = new AbortController();
  const agent = endpoint.createAgent();
  const server = createServer({ requestTimeout: 0, keepAliveTimeout: 0 }, (incoming, response) => {
    const {
      method,
      url = "",
      headers: { authorization = "", host: _, ...headers },
    } = incoming;
    if (hash("sha256", authorization) !== expected || !url.startsWith(`/${options.path}/`)) {
      return void response.writeHead(401, { connection: "close" }).end();
    }
    if (options.keepsSnapshots && method === "DELETE" && /\/snapshots\/\w+$/.test(url)) return void response.end();
    if (key && method === "GET" && url === `/${options.path}/keys/`) {
      const listing = [{ name: key.name, size: key.content.length }];
      return void response.setHeader("content-type", LISTING_TYPE).end(JSON.stringify(listing));
    }
    if (key && method === "GET" && url === `/${options.path}/keys/${key.name}`) return void response.end(key.content);
    const outgoing = endpoint.send(url.slice(1), { method, agent, headers: { ...headers, ...own } });
    const fail = (error: unknown): void => {
      // restic cancels the downloads that it no longer needs.
      if (!response.destroyed) failure.abort(classified(error));
    };
    response.once("close", () => response.writableFinished || outgoing.destroy());
    incoming
      .pipe(outgoing)
      .on("error", fail)
      .once("response", (answer: IncomingMessage) => {
        const status = answer.statusCode!;
        const relayed = Object.fromEntries(Object.entries(answer.headers).filter(([name]) => RELAYED.includes(name)));
        if (status >= 300 && status !== 404 && answer.headers[RETRY_HEADER] === undefined)
          readAtMost(answer, MAX_RESPONSE_BYTES).then((body) => fail(errorFromResponse(status, body)), fail);
        else answer.on("error", fail).pipe(response.writeHead(Math.max(status, 200), relayed));
      });
  });
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    const root = `rest:http://${login}@127.0.0.1:${(server.address() as AddressInfo).port}`;
    const credentials = new Map([["RESTIC_PASSWORD", Buffer.from(options.password)]]);
    const signal = AbortSignal.any([failure.signal, ...(options.signal ? [options.signal] : [])]);
    // restic shows no progress while it waits for the holder, so the request must time out first.
    return await work(new Repository({ ...options, root, credentials, signal, stallMs: MAX_SILENCE_MS }));
  } finally {
    server.close().closeAllConnections();
    agent.destroy();
  }
}
