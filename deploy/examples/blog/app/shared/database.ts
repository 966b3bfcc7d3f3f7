import { readFileSync } from "node:fs";
import pg from "pg";
import { log, messageOf } from "./log.ts";
import { numberSetting, setting } from "./settings.ts";

/** A PostgreSQL connection pool whose password may change at run time. */
export interface Database {
  /** Runs a statement once. */
  query: Query;
  /** Runs a statement that changes nothing. Repeats it if its connection ends, as in a switchover. */
  read: Query;
  /** Runs `work` in a transaction. */
  transaction<T>(work: (query: Query) => Promise<T>): Promise<T>;
  /** Waits for running queries and closes all connections. */
  close(): Promise<void>;
}

export type Query = <Row extends object>(text: string, values?: readonly unknown[]) => Promise<Row[]>;

/** Polling interval for the password file, which the kubelet replaces when the Secret changes. */
const PASSWORD_POLL_MS = 1_000;
/** Connections per pod. PostgreSQL's default limit is 100 in total. */
const MAX_CONNECTIONS = 5;
/** One attempt to connect. A short one also leaves a dead server soon. */
const CONNECT_MS = 3_000;
/** How long to repeat attempts that time out. While the cluster replaces the database, new connections wait. */
const WAIT_MS = 25_000;
/** A dead machine closes no connection. The driver sends no cancel request, which could make a commit seem safe. */
const QUERY_MS = 5_000;
/** How long to retry after an authentication failure. A rotated password may reach the database before this pod. */
const NEW_PASSWORD_WITHIN_MS = 10_000;
const INVALID_PASSWORD = "28P01";
/** The codes of a connection that PostgreSQL's shutdown or the network has ended. */
const ENDED = ["57P01", "ECONNRESET", "EPIPE"];

const codeOf = (error: unknown): string => String((error as { code?: unknown }).code);
// The driver has no codes for its own errors.
const isTimeout = (error: unknown): boolean => /connection timeout|timeout exceeded/.test(messageOf(error));
const hasEnded = (error: unknown): boolean =>
  ENDED.includes(codeOf(error)) || messageOf(error) === "Connection terminated unexpectedly";

/**
 * Connects using DATABASE_HOST, _PORT, _NAME, _USER and _PASSWORD_FILE. When the password file changes, opens a new
 * pool and closes the old pool once the new password works. Password rotation therefore needs no restart, and the
 * database and its clients can be updated in any order.
 */
export function openDatabase(): Database {
  const file = setting("DATABASE_PASSWORD_FILE");
  let password = readPassword(file);
  let pool = createPool(password);
  const timer = setInterval(() => void reloadPassword(), PASSWORD_POLL_MS);
  let reloading = false;
  let lastError = "";

  async function reloadPassword(): Promise<void> {
    if (reloading) return;
    reloading = true;
    try {
      const now = readPassword(file);
      if (now === password) return;
      const next = createPool(now);
      try {
        await next.query("select 1");
      } catch (error) {
        await next.end();
        throw error;
      }
      const old = pool;
      pool = next;
      password = now;
      lastError = "";
      log("switched to new database password");
      await old.end();
    } catch (error) {
      // Avoid logging the same error repeatedly.
      if (messageOf(error) !== lastError) log("new database password not accepted yet", { error: messageOf(error) });
      lastError = messageOf(error);
    } finally {
      reloading = false;
    }
  }

  async function connect(): Promise<pg.PoolClient> {
    const startedAt = Date.now();
    for (;;) {
      try {
        return await pool.connect();
      } catch (error) {
        const elapsedMs = Date.now() - startedAt;
        if (isTimeout(error) && elapsedMs < WAIT_MS) continue;
        if (codeOf(error) !== INVALID_PASSWORD || elapsedMs > NEW_PASSWORD_WITHIN_MS) throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, PASSWORD_POLL_MS));
    }
  }

  async function withClient<T>(work: (client: pg.PoolClient) => Promise<T>): Promise<T> {
    const client = await connect();
    try {
      const result = await work(client);
      client.release();
      return result;
    } catch (error) {
      // Closing rolls a transaction back. After a failover, this connection may lead to a dead server or to a standby.
      client.release(true);
      throw error;
    }
  }

  const query: Query = (text, values) => withClient((client) => queryOn(client)(text, values));
  return {
    query,
    read: repeating(query),
    transaction: (work) =>
      withClient(async (client) => {
        await client.query("begin");
        const result = await work(queryOn(client));
        await client.query("commit");
        return result;
      }),
    async close() {
      clearInterval(timer);
      await pool.end();
    },
  };
}

function queryOn(client: pg.PoolClient): Query {
  return async (text, values) => (await client.query(text, [...(values ?? [])])).rows;
}

/** Repeats a statement whose connection has ended. Each connection of the pool may have ended in the same moment. */
function repeating(query: Query): Query {
  return async (text, values) => {
    for (let attempt = 0; ; attempt++) {
      try {
        return await query(text, values);
      } catch (error) {
        if (!hasEnded(error) || attempt === MAX_CONNECTIONS) throw error;
      }
    }
  };
}

function createPool(password: string): pg.Pool {
  const pool = new pg.Pool({
    host: setting("DATABASE_HOST"),
    port: numberSetting("DATABASE_PORT"),
    database: setting("DATABASE_NAME"),
    user: setting("DATABASE_USER"),
    password,
    max: MAX_CONNECTIONS,
    connectionTimeoutMillis: CONNECT_MS,
    query_timeout: QUERY_MS,
    keepAlive: true,
    application_name: process.env["HOSTNAME"] ?? "blog",
  });
  // The pool replaces lost idle connections on demand.
  pool.on("error", (error) => log("database connection closed", { error: messageOf(error) }));
  // A connection that is in use reports its error through the query. Without a listener, it would also end the process.
  pool.on("connect", (client) => client.on("error", () => undefined));
  return pool;
}

function readPassword(file: string): string {
  return readFileSync(file, "utf8").trim();
}
