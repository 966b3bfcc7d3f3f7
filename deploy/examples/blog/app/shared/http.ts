import { type IncomingMessage, type Server, type ServerResponse, createServer } from "node:http";
import { log, messageOf } from "./log.ts";

/** An HTTP response. `body` is encoded as JSON unless `type` specifies a content type. */
export interface Reply {
  readonly status: number;
  readonly body?: unknown;
  readonly type?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A client error, sent as `{error, fields}`. */
export class RequestError extends Error {
  readonly status: number;
  readonly fields: Readonly<Record<string, string>>;
  constructor(status: number, message: string, fields: Readonly<Record<string, string>> = {}) {
    super(message);
    this.status = status;
    this.fields = fields;
  }
}

export type Handler = (request: IncomingMessage, path: string) => Promise<Reply> | Reply;

/** Maximum request body size. Large enough for the longest allowed article. */
const MAX_BODY_BYTES = 64 * 1024;

/** Starts an HTTP server. Errors thrown by the handler become error responses. */
export function serve(port: number, handler: Handler): Server {
  const server = createServer((request, response) => {
    void handle(request, handler).then((it) => send(server, response, it));
  });
  server.listen(port, () => log("listening", { port }));
  return server;
}

async function handle(request: IncomingMessage, handler: Handler): Promise<Reply> {
  const path = new URL(request.url ?? "/", "http://localhost").pathname;
  try {
    return await handler(request, path);
  } catch (error) {
    if (error instanceof RequestError) {
      return { status: error.status, body: { error: error.message, fields: error.fields } };
    }
    log("request failed", { method: request.method, path, error: messageOf(error) });
    return {
      status: 503,
      body: { error: "The blog cannot reach its data at the moment." },
      headers: { "retry-after": "2" },
    };
  }
}

function send(server: Server, response: ServerResponse, { status, body, type, headers }: Reply): void {
  const text = body === undefined ? "" : type === undefined ? JSON.stringify(body) : (body as string | Buffer);
  response.writeHead(status, {
    "content-type": type ?? "application/json; charset=utf-8",
    "cache-control": "no-store",
    // While shutting down, make clients reconnect to another pod.
    ...(server.listening ? {} : { connection: "close" }),
    ...headers,
  });
  response.end(text);
}

/** Reads and parses a JSON request body. */
export async function readJson(request: IncomingMessage): Promise<unknown> {
  if (!/^application\/json\b/.test(request.headers["content-type"] ?? "")) {
    throw new RequestError(415, "Send the body as application/json.");
  }
  const body = await readBody(request, MAX_BODY_BYTES);
  try {
    return JSON.parse(body.toString("utf8"));
  } catch {
    throw new RequestError(400, "The body is not valid JSON.");
  }
}

export async function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > maxBytes) throw new RequestError(413, `The body is longer than ${maxBytes} bytes.`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Stops accepting connections and waits for running requests. */
export function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}
