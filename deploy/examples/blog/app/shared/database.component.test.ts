import { once } from "node:events";
import { type AddressInfo, type Socket, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { type Database, openDatabase } from "./database.ts";

/** PostgreSQL's messages AuthenticationOk and ReadyForQuery. */
const READY = Buffer.from("5200000008000000005a0000000549", "hex");
/** ErrorResponse with the code of a write on a standby, and ReadyForQuery. */
const READ_ONLY = Buffer.from("E\0\0\0\x0cC25006\0\0Z\0\0\0\x05I", "latin1");
/** CommandComplete and ReadyForQuery. */
const NO_ROWS = Buffer.from("C\0\0\0\x0dSELECT 0\0Z\0\0\0\x05I", "latin1");

/** Opens a database whose server passes the socket to `onQuery` for each query. It ignores the first `silent` logins. */
async function open(onQuery: (socket: Socket) => unknown, silent = 0): Promise<Database> {
  const server = createServer((socket) => {
    if (silent-- > 0) return void socket.resume();
    socket.once("data", () =>
      socket.on("data", (data) => data[0] === "Q".charCodeAt(0) && onQuery(socket)).write(READY),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  Object.assign(process.env, {
    DATABASE_HOST: "127.0.0.1",
    DATABASE_PORT: (server.address() as AddressInfo).port,
    DATABASE_NAME: "blog",
    DATABASE_USER: "blog",
    DATABASE_PASSWORD_FILE: "/dev/null",
  });
  const database = openDatabase();
  onTestFinished(() => database.close().finally(() => server.close()));
  return database;
}

it("a connection that breaks during a query fails the query, and not the process", async () => {
  const database = await open((socket) => socket.resetAndDestroy());
  await expect(database.query("select 1")).rejects.toThrow("ECONNRESET");
});

it("a connection that has reached a standby is not used again", async () => {
  const used = new Set<Socket>();
  const database = await open((socket) => used.add(socket) && socket.write(READ_ONLY));
  for (let i = 0; i < 2; i++)
    await expect(database.query("delete from mails")).rejects.toMatchObject({ code: "25006" });
  expect(used.size).toBe(2);
});

it("a read is repeated if its connection ends, but not for ever", async () => {
  let resets = 2;
  const database = await open((socket) => (resets-- > 0 ? socket.resetAndDestroy() : socket.write(NO_ROWS)));
  expect(await database.read("select 1")).toEqual([]);
  resets = Infinity;
  await expect(database.read("select 1")).rejects.toThrow("ECONNRESET");
});

it("an attempt to connect that times out is repeated", async () => {
  const database = await open((socket) => socket.write(NO_ROWS), 1);
  expect(await database.query("select 1")).toEqual([]);
});
