import { type RemoteInfo, type Socket, createSocket } from "node:dgram";

/** Each client has a socket of its own. At this limit, the least recently active client is dropped. */
const MAX_CLIENTS = 512;
/** As long as the kernel tracks a UDP stream. */
const IDLE_MS = 120_000;

interface Client {
  readonly upstream: Socket;
  readonly target: { readonly host: string; readonly port: number };
  readonly timer: NodeJS.Timeout;
}

/** Forwards the datagrams of one local port to an IPv4 target, and the replies back. */
export class UdpRelay {
  private readonly socket: Socket;
  private readonly host: string;
  private readonly target: () => Client["target"] | undefined;
  private readonly clients = new Map<string, Client>();
  private isClosed = false;

  /** `target` is called once for each new client. */
  constructor(host: string, target: () => Client["target"] | undefined) {
    this.host = host;
    this.target = target;
    this.socket = createSocket(host.includes(":") ? "udp6" : "udp4", (data, from) => this.forward(data, from));
  }

  /** `onError` is called if the port is taken. */
  listen(port: number, onError: (error: Error) => void): this {
    this.socket.on("error", onError).bind(port, this.host);
    return this;
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.socket.close();
    for (const key of this.clients.keys()) this.drop(key);
  }

  private forward(data: Buffer, from: RemoteInfo): void {
    const key = `${from.address} ${from.port}`;
    const client = this.clients.get(key) ?? this.open(key, from);
    if (client === undefined) return;
    this.clients.delete(key);
    this.clients.set(key, client);
    client.timer.refresh();
    client.upstream.send(data, client.target.port, client.target.host, ignoreLoss);
  }

  private open(key: string, from: RemoteInfo): Client | undefined {
    const target = this.target();
    // Node throws for a reply to port 0.
    if (target === undefined || from.port === 0) return undefined;
    if (this.clients.size >= MAX_CLIENTS) this.drop(this.clients.keys().next().value!);
    const timer = setTimeout(() => this.drop(key), IDLE_MS);
    const upstream = createSocket("udp4", (data, { address, port }) => {
      if (address !== target.host || port !== target.port) return;
      timer.refresh();
      this.socket.send(data, from.port, from.address, ignoreLoss);
    });
    upstream.on("error", () => this.drop(key));
    return { upstream, target, timer };
  }

  private drop(key: string): void {
    const client = this.clients.get(key);
    this.clients.delete(key);
    clearTimeout(client?.timer);
    client?.upstream.close();
  }
}

/** A datagram that cannot be sent is lost, which UDP permits. */
const ignoreLoss = (): void => undefined;
