import { Agent, type AgentOptions, type RequestOptions } from "node:https";
import type { Duplex } from "node:stream";

/** Maximum number of concurrent TLS handshakes per server. */
const MAX_HANDSHAKES = 8;

/** The request options that {@link LimitedAgent} reads. */
export interface ConnectionRequest {
  /** Whether the request still needs a connection when it leaves the queue. */
  readonly isWaiting?: () => boolean;
}

type Created = (error: Error | null, socket: Duplex) => void;

interface Waiting {
  /** Returns undefined if the request was cancelled. */
  readonly connect: () => Duplex | undefined;
  readonly fail: (error: Error) => void;
}

/**
 * Limits concurrent TLS handshakes with one server. Otherwise clients that time out and retry keep an overloaded server
 * busy with abandoned handshakes, and it never recovers. If a handshake fails and no other succeeded while it ran, all
 * queued handshakes fail too, so that their requests fail over to another server.
 */
export class Handshakes {
  private inProgress = 0;
  private succeeded = 0;
  private waiting: Waiting[] = [];

  add(waiting: Waiting): void {
    this.waiting.push(waiting);
    this.startNext();
  }

  private startNext(): void {
    while (this.inProgress < MAX_HANDSHAKES) {
      const next = this.waiting.shift();
      if (next === undefined) return;
      const socket = next.connect();
      if (socket !== undefined) this.follow(socket);
    }
  }

  private follow(socket: Duplex): void {
    this.inProgress += 1;
    const before = this.succeeded;
    const end = (isSecure: boolean): void => {
      socket.off("secureConnect", onSecure);
      socket.off("close", onClose);
      this.inProgress -= 1;
      if (isSecure) this.succeeded += 1;
      else if (this.succeeded === before) {
        for (const { fail } of this.waiting.splice(0)) fail(new Error("another connection attempt failed"));
      }
      this.startNext();
    };
    const onSecure = (): void => end(true);
    const onClose = (): void => end(false);
    socket.once("secureConnect", onSecure);
    socket.once("close", onClose);
  }
}

/** An agent for one server and identity, whose new connections are queued in `handshakes`. */
export class LimitedAgent extends Agent {
  private readonly handshakes: Handshakes;

  constructor(handshakes: Handshakes, options: AgentOptions) {
    super(options);
    this.handshakes = handshakes;
  }

  /** Node's name includes the session ticket, so each new ticket would start another pool. */
  override getName({ host, port }: RequestOptions = {}): string {
    return `${host}:${port}`;
  }

  override createConnection(options: RequestOptions & ConnectionRequest, created: Created): undefined {
    const fail = (error: Error): void => (created as (error: Error) => void)(error);
    this.handshakes.add({
      fail,
      connect: () => {
        if (options.isWaiting?.() === false) {
          fail(new Error("the request was cancelled"));
          return undefined;
        }
        const socket = super.createConnection(options) as Duplex;
        created(null, socket);
        return socket;
      },
    });
  }
}
