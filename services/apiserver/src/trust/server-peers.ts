import { readFile } from "node:fs/promises";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { checkApiserver } from "@trireme/pki";

/** Timeout for a peer call, which only involves reading and writing a few small files. */
const RESPONSE_TIMEOUT_MS = 5000;

/** Maximum response size. A response holds only a few keys. */
const MAX_RESPONSE_BYTES = 64 * 1024;

/** Idle timeout of a connection that is kept for the next call. */
const KEEP_ALIVE_MS = 30_000;

interface CallOptions {
  readonly timeoutMs: number;
  readonly maxBytes: number;
  /** Keeps the connection, for calls that are frequent and safe to repeat. */
  readonly keepAlive?: boolean;
}

/**
 * Calls other servers' REST APIs over mutual TLS. These calls carry keys, so the peer must present an apiserver
 * certificate that is valid for the dialed address.
 */
export class ServerPeers {
  private readonly pkiDir: string;
  private readonly own: string;
  private readonly addresses: () => Promise<readonly string[]>;
  /** Caches no TLS sessions: Node skips the identity check when it resumes one. */
  private readonly agent = new Agent({
    keepAlive: true,
    timeout: KEEP_ALIVE_MS,
    maxCachedSessions: 0,
    checkServerIdentity: checkApiserver,
  });

  /** `addresses` returns the REST addresses (`host:port`) of all servers. */
  constructor(pkiDir: string, own: string, addresses: () => Promise<readonly string[]>) {
    this.pkiDir = pkiDir;
    this.own = own;
    this.addresses = addresses;
  }

  async others(): Promise<string[]> {
    return (await this.addresses()).filter((address) => address !== this.own);
  }

  /** Calls a server and returns the body of a 200 response. Throws ServiceUnavailable otherwise. */
  async call(
    address: string,
    method: "GET" | "POST",
    path: string,
    body?: string,
    { timeoutMs, maxBytes, keepAlive = false }: CallOptions = {
      timeoutMs: RESPONSE_TIMEOUT_MS,
      maxBytes: MAX_RESPONSE_BYTES,
    },
  ): Promise<string> {
    const [ca, cert, key] = await Promise.all(
      ["ca.crt", "apiserver-client.crt", "apiserver-client.key"].map((file) => readFile(join(this.pkiDir, file))),
    );
    const at = address.lastIndexOf(":");
    const target = { host: address.slice(0, at), port: Number(address.slice(at + 1)), path, method };
    const tls = {
      ca,
      cert,
      key,
      ...(keepAlive ? { agent: this.agent } : { agent: false, checkServerIdentity: checkApiserver }),
    };
    const headers = body === undefined ? {} : { "content-type": "application/json" };
    return new Promise((resolve, reject) => {
      const fail = (reason: string, cause?: unknown): void =>
        reject(new TriremeError("ServiceUnavailable", `the server at ${address} ${reason}`, { cause }));
      const sent = request({ ...target, ...tls, headers, timeout: timeoutMs }, (response) => {
        const chunks: Buffer[] = [];
        let size = 0;
        response.on("data", (chunk: Buffer) => {
          size += chunk.length;
          if (size > maxBytes) sent.destroy(new Error("the response is too large"));
          else chunks.push(chunk);
        });
        response.on("end", () => {
          const text = Buffer.concat(chunks).toString();
          if (response.statusCode === 200) resolve(text);
          else fail(`refused (${response.statusCode}): ${messageOf(text)}`);
        });
        response.on("error", (error) => fail(`closed the connection: ${error.message}`, error));
      });
      sent.on("timeout", () => sent.destroy(new Error(`no response within ${timeoutMs / 1000} s`)));
      sent.on("error", (error) => fail(`is unreachable: ${error.message}`, error));
      sent.end(body);
    });
  }
}

/** Extracts the message from a Status body. A non-JSON body is returned truncated. */
function messageOf(status: string): string {
  try {
    return (JSON.parse(status) as { message?: string }).message ?? status;
  } catch (thrown) {
    if (!(thrown instanceof SyntaxError)) throw thrown;
    return status.slice(0, 200);
  }
}
