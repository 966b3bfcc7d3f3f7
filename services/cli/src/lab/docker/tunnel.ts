/**
 * Carries TCP connections from this machine's loopback interface to that of the container, as HTTP/2 streams on one
 * connection: the input and output of a `docker exec`. `POST /PORT` is a connection, and its header `address` selects
 * a host instead of the loopback interface. `GET /` streams the balancer's ports, one line of JSON for each change.
 */
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type ClientHttp2Session, type Http2Stream, connect as connectHttp2, performServerHandshake } from "node:http2";
import { type AddressInfo, type BlockList, type Server, type Socket, connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { Duplex, type Readable, Writable } from "node:stream";

/** For each published port, the port on 127.0.0.1 that serves it. */
export type PortMap = Readonly<Record<string, number>>;

const LOCALHOST = "127.0.0.1";
const POLL_MS = 200;
/** For each port. */
const MAX_CONNECTIONS = 4_096;
/** Memory is in megabytes. Clients may reset connections at any rate, which HTTP/2 would treat as an attack. */
const SESSION = { maxSessionMemory: 1_024, streamResetBurst: 2 ** 30, streamResetRate: 2 ** 30 };
/** Without root, a port below 1024 is served at this offset. Browsers block port 10080. */
const LOW_PORT_OFFSET = 20_000;

export const listeningPortOf = (server: Server): number => (server.address() as AddressInfo).port;

/** Like the balancer, the forwarder moves a port that is taken. */
const sameOrMoved = (port: number): number[] => [port, ...(port < 1024 ? [port + LOW_PORT_OFFSET] : []), 0];

/**
 * Returns a connection whose writes complete at once. Node's HTTP/2 does not read during a write, so two ends that
 * both write would deadlock. Flow control bounds what `output` buffers.
 */
function connectionOf(input: Readable, output: Writable): Duplex {
  const write = (chunk: Buffer, _: unknown, done: () => void): void => {
    output.write(chunk);
    done();
  };
  // @ts-expect-error Node documents a pair of its own streams, but its types allow only web streams.
  return Duplex.from({ readable: input, writable: new Writable({ write }) });
}

/** Copies both directions, each until its own end. A failure on one side resets the other. */
function splice(socket: Socket, stream: Http2Stream): void {
  const reset = (): void =>
    void (socket.connecting || socket.writableEnded ? socket.destroy() : socket.resetAndDestroy());
  socket.on("error", (error) => stream.destroy(error));
  stream.on("error", reset).on("aborted", reset);
  socket.pipe(stream).pipe(socket);
}

/** Serves the container's end. `readPorts` returns a {@link PortMap} as a line of JSON. */
export function serveTunnel(input: Readable, output: Writable, readPorts: () => string): void {
  performServerHandshake(connectionOf(input, output), SESSION).on("stream", (stream, headers) => {
    if (stream.closed) return void stream.on("error", () => undefined); // The client has already reset it.
    stream.respond();
    const port = Number(headers[":path"]?.slice(1));
    const host = String(headers["address"] ?? LOCALHOST);
    if (port > 0) return splice(connect({ host, port, allowHalfOpen: true, noDelay: true }), stream);
    let sent = "";
    const timer = setInterval(() => {
      const line = readPorts();
      if (line !== sent) stream.write((sent = line));
    }, POLL_MS);
    stream.on("close", () => clearInterval(timer));
  });
}

/** This machine's end. */
export class Tunnel {
  readonly #session: ClientHttp2Session;

  constructor(input: Readable, output: Writable) {
    this.#session = connectHttp2("http://container", {
      ...SESSION,
      createConnection: () => connectionOf(input, output),
    });
  }

  /** Listens on the first of the ports that is available, and forwards to the container's port `target()`. */
  async listen([port, ...others]: readonly number[], target: () => number): Promise<Server> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      splice(socket, this.#session.request({ ":method": "POST", ":path": `/${target()}` })),
    );
    server.maxConnections = MAX_CONNECTIONS;
    try {
      await once(server.listen(port, LOCALHOST), "listening");
      return server;
    } catch (thrown) {
      if (others.length === 0) throw thrown;
      return this.listen(others, target);
    }
  }

  /** Serves the HTTP method CONNECT on a free port, for the `allowed` addresses in the container's network. */
  async proxy(allowed: BlockList): Promise<Server> {
    const server = createHttpServer((_, response) => response.writeHead(405).end());
    server.maxConnections = MAX_CONNECTIONS;
    server.on("connect", ({ url = "" }, socket: Socket, head) => {
      const [, address = "", port] = /^([\d.]+):([1-9]\d*)$/.exec(url) ?? [];
      if (!allowed.check(address) || Number(port) > 65_535) {
        return void socket
          .on("error", () => undefined)
          .resume()
          .end("HTTP/1.1 403 Forbidden\r\n\r\n");
      }
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      socket.unshift(head);
      splice(socket, this.#session.request({ ":method": "POST", ":path": `/${port}`, address }));
    });
    await once(server.listen(0, LOCALHOST), "listening");
    return server;
  }

  /** Forwards each published port, from the first of its `candidates` that is available, until the tunnel closes. */
  async follow(publish: (ports: PortMap) => void, candidates = sameOrMoved): Promise<void> {
    const servers = new Map<string, Server>();
    let inside: PortMap = {};
    const targetOf = (key: string) => (): number => inside[key]!;
    for await (const line of createInterface(this.#session.request({ ":path": "/" }))) {
      inside = JSON.parse(line) as PortMap;
      for (const [key, server] of servers) {
        if (key in inside) continue;
        server.close();
        servers.delete(key);
      }
      for (const key of Object.keys(inside).filter((one) => !servers.has(one))) {
        servers.set(key, await this.listen(candidates(Number(key)), targetOf(key)));
      }
      publish(Object.fromEntries([...servers].map(([key, server]) => [key, listeningPortOf(server)])));
    }
  }
}
