// Replaces @grpc/grpc-js in simulated processes. Implements only the subset that the store uses.
import { EventEmitter } from "node:events";
import { Call, CallStream, DEADLINE_EXCEEDED, type Handler, type Method, UNAVAILABLE, errorOf } from "./call.ts";
import type { Host } from "./host.ts";
import type { ListenerSocket } from "./tls.ts";
import { world } from "./world.ts";

export { Metadata, status } from "./call.ts";

export const credentials = { createSsl: (): object => ({}) };
export const ServerCredentials = { createInsecure: (): object => ({}) };

/** Placeholder to satisfy imports. {@link makeGenericClientConstructor} creates the actual clients. */
export class Client {}

type Definition = Readonly<Record<string, Method>>;

export class Server {
  /** The field of grpc-js that `dropResetCalls` requires. Simulated calls have no HTTP/2 streams. */
  readonly http2Servers = new Map([[new EventEmitter(), {}]]);
  readonly host: Host;
  readonly incarnation: number;
  readonly methods = new Map<string, { readonly method: Method; readonly handler: Handler }>();

  constructor() {
    this.host = world.current!;
    this.incarnation = world.currentIncarnation;
  }

  addService(definition: Definition, handlers: Readonly<Record<string, Handler>>): void {
    for (const [name, method] of Object.entries(definition)) {
      const handler = handlers[name];
      if (handler !== undefined) this.methods.set(method.path, { method, handler: handler.bind(handlers) });
    }
  }

  createConnectionInjector(): { injectConnection(socket: ListenerSocket): void } {
    return { injectConnection: ({ address }) => world.network.listen(address, this) };
  }

  tryShutdown(done: () => void): void {
    world.after(0, done);
  }
}

export function makeGenericClientConstructor(definition: Definition): unknown {
  class SimClient {
    static readonly service = definition;
    private readonly address: string;

    constructor(address: string) {
      this.address = address;
    }

    close(): void {
      // Nothing to close: each call has its own connection.
    }

    /** Starts a call. If `args` includes a callback, it is invoked once. */
    call(method: Method, args: readonly unknown[]): unknown {
      const callback = args.find((each) => typeof each === "function") as
        | ((error: Error | null, response?: unknown) => void)
        | undefined;
      const options = args.find(
        (each) => typeof each === "object" && each !== null && "deadline" in each && each !== args[0],
      ) as { deadline?: number } | undefined;
      const first = args[0] as { deadline?: number } | undefined;
      const deadline = options?.deadline ?? (method.requestStream ? first?.deadline : undefined);
      let settled = false;
      const settle = (error: Error | null, response?: unknown): void => {
        if (settled) return;
        settled = true;
        callback?.(error, response);
      };
      const server = world.network.listenerAt(this.address) as Server | undefined;
      if (server === undefined) return this.refuse(method, settle);
      const call = new Call(server, method, settle);
      if (deadline !== undefined) {
        world.after(world.toVirtual(Math.max(0, deadline - Date.now())), () => {
          if (settled) return;
          const error = errorOf({ code: DEADLINE_EXCEEDED, details: "Deadline exceeded" });
          call.cancel();
          call.client?.fail(error);
          settle(error);
        });
      }
      const client = new CallStream(call, "client");
      call.client = client;
      call.start(method.requestStream ? undefined : method.requestSerialize(args[0]));
      return client;
    }

    private refuse(method: Method, settle: (error: Error) => void): unknown {
      const error = errorOf({ code: UNAVAILABLE, details: "connect ECONNREFUSED" });
      const stream = Object.assign(new EventEmitter(), {
        write: () => true,
        end: () => undefined,
        cancel: () => undefined,
      });
      world.after(world.network.delay(), () => {
        if (method.requestStream || method.responseStream) stream.emit("error", error);
        settle(error);
      });
      return stream;
    }
  }
  for (const [name, method] of Object.entries(definition)) {
    Object.defineProperty(SimClient.prototype, name, {
      value(this: SimClient, ...args: unknown[]): unknown {
        return this.call(method, args);
      },
    });
  }
  return SimClient;
}
