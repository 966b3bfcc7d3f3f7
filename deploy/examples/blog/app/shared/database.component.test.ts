import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { openDatabase } from "./database.ts";

/** PostgreSQL's messages AuthenticationOk and ReadyForQuery. */
const READY = Buffer.from("5200000008000000005a0000000549", "hex");

it("a connection that breaks during a query fails the query, and not the process", async () => {
  const server = createServer((socket) => {
    socket.once("data", () => socket.once("data", () => socket.resetAndDestroy()).write(READY));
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
  await expect(database.query("select 1")).rejects.toThrow("ECONNRESET");
});
