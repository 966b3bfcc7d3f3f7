import { once } from "node:events";
import { connect } from "node:tls";
import { ConnectionGuard } from "@trireme/overload";
import { expect, it, onTestFinished } from "vitest";
import { CONNECTION_BOUNDS, type CertRequest, ClientFilter, TlsListener, createCa, issue } from "./index.ts";

async function listen() {
  const old = await createCa("old");
  const next = await createCa("next");
  const { cert, key } = await issue({ ca: next, cn: "listener", sans: ["127.0.0.1"], server: true });
  const listeners: (() => void)[] = [];
  const files = {
    ca: Buffer.from(old.cert + next.cert),
    cert: Buffer.from(cert),
    key: Buffer.from(key),
    onChange: (listener: () => void) => void listeners.push(listener),
  };
  const members = new Set(["s1", "s2"]);
  const filter = new ClientFilter(files, (name) => members.has(name));
  const connections = new ConnectionGuard(CONNECTION_BOUNDS, filter);
  const listener = new TlsListener({
    files,
    connections,
    rejectUnauthorized: true,
    onError() {},
    onConnection: (socket) => socket.pipe(socket),
  });
  const port = await listener.listen(0, "127.0.0.1");
  onTestFinished(() => {
    listener.close();
    return listener.destroyConnections();
  });
  /** Connects, and returns a function that reports whether the listener still responds on this connection. */
  const open = async (subject: Omit<CertRequest, "ca">, ca = next) => {
    const socket = connect({
      port,
      host: "127.0.0.1",
      ca: next.cert,
      ...(await issue({ ...subject, ca, client: true })),
    });
    const closed = new Promise<false>((resolve) => socket.on("error", () => {}).on("close", () => resolve(false)));
    await once(socket, "secureConnect");
    return () => Promise.race([closed, new Promise((resolve) => socket.once("data", () => resolve(true)).write("?"))]);
  };
  const dropOld = (): void => {
    files.ca = Buffer.from(next.cert);
    for (const notify of listeners) notify();
  };
  return { old, members, filter, open, dropOld };
}

it.each([
  { cn: "system:apiserver:s2" },
  { cn: "apiserver:s2" },
  { cn: "nats:s2" },
  { cn: "system:kube-scheduler", ou: "s2" },
  { cn: "system:kube-controller-manager", ou: "s2" },
])("accepts $cn only while its server is a member", async (subject) => {
  const { members, filter, open } = await listen();
  const all = [await open(subject), await open({ cn: "apiserver:s1" }), await open({ cn: "system:kube-scheduler" })];
  const respond = () => Promise.all(all.map((responds) => responds()));
  expect(await respond()).toEqual([true, true, true]);
  members.delete("s2");
  filter.recheck();
  all.push(await open(subject));
  expect(await respond()).toEqual([false, true, true, false]);
});

it("closes the connections of a CA that is no longer trusted", async () => {
  const { old, open, dropOld } = await listen();
  const all = [await open({ cn: "admin" }, old), await open({ cn: "admin" })];
  const respond = () => Promise.all(all.map((responds) => responds()));
  expect(await respond()).toEqual([true, true]);
  dropOld();
  expect(await respond()).toEqual([false, true]);
});
