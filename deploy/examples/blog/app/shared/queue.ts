import { createClient } from "@redis/client";
import { log, messageOf } from "./log.ts";
import { setting } from "./settings.ts";

/** Key of the Redis list of mails to send. Losing it is harmless: the database is the source of truth. */
const LIST = "mails";
/** Maximum length of the list. The worker finds further mails in the database. */
const MAX_WAITING = 10_000;
const RECONNECT_MS = 500;
const COMMAND_MS = 2_000;

export interface Queue {
  /** Queues a pending mail. Returns false if Redis is unavailable. */
  add(mail: string): Promise<boolean>;
  /** Returns the next mail, or undefined after the timeout. */
  take(seconds: number): Promise<string | undefined>;
  isReady(): boolean;
  close(): void;
}

/** Connects to Redis at REDIS_URL, and reconnects if necessary. */
export function openQueue(): Queue {
  const client = createClient({
    url: setting("REDIS_URL"),
    socket: { reconnectStrategy: RECONNECT_MS, connectTimeout: COMMAND_MS },
    // Fail immediately while disconnected instead of queueing commands.
    disableOfflineQueue: true,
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
