import { createClient } from "@redis/client";
import { log, messageOf } from "./log.ts";
import { setting } from "./settings.ts";

/** Redis key for the outgoing email queue. Losing the queue is harmless: the database is the source of truth. */
const LIST = "mails";
/** Maximum queue length. The worker picks up any overflow by polling the database. */
const MAX_WAITING = 10_000;
const RECONNECT_MS = 500;
const COMMAND_MS = 2_000;
/** A dead machine closes no connection, and TCP retransmits to it for a quarter of an hour. */
const SILENCE_MS = 15_000;

export interface Queue {
  /** Enqueues an email ID. Returns false if Redis is unavailable. */
  add(mail: string): Promise<boolean>;
  /** Dequeues the next email ID. Returns undefined on timeout. */
  take(seconds: number): Promise<string | undefined>;
  isReady(): boolean;
  close(): void;
}

/** Connects to Redis at REDIS_URL, and reconnects if necessary. */
export function openQueue(): Queue {
  const client = createClient({
    url: setting("REDIS_URL"),
    socket: { reconnectStrategy: RECONNECT_MS, connectTimeout: COMMAND_MS, socketTimeout: SILENCE_MS },
    pingInterval: SILENCE_MS / 3,
    // Fail immediately while disconnected instead of queueing commands.
    disableOfflineQueue: true,
    // The client ignores errors of this handshake, and would then report a closed connection as ready for ever.
    disableClientInfo: true,
    // The newer protocol adds another such handshake, and nothing that a queue needs.
    RESP: 2,
  });
  let lastError = "";
  client.on("error", (error: unknown) => {
    if (messageOf(error) !== lastError) log("redis unavailable", { error: messageOf(error) });
    lastError = messageOf(error);
  });
  client.on("ready", () => {
    lastError = "";
    log("connected to redis");
  });
  void client.connect().catch((error: unknown) => log("failed to connect to redis", { error: messageOf(error) }));
  return {
    async add(mail) {
      try {
        await client.multi().lPush(LIST, mail).lTrim(LIST, 0, MAX_WAITING).exec();
        return true;
      } catch (error) {
        log("failed to queue mail, the worker will find it in the database", { mail, error: messageOf(error) });
        return false;
      }
    },
    async take(seconds) {
      const taken = await client.brPop(LIST, seconds);
      return taken?.element;
    },
    isReady: () => client.isReady,
    close: () => client.destroy(),
  };
}
