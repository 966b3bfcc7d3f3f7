import { describe, expect, it } from "vitest";
import { type AcceptedSocket, ConnectionGuard } from "./connection-guard.ts";

class FakeSocket implements AcceptedSocket {
  readonly localAddress = "10.0.0.1";
  readonly localPort = 6443;
  readonly remoteAddress: string;
  readonly remotePort: number;
  isOpen = true;
  private listener = (): void => {};

  constructor(remoteAddress: string, remotePort: number) {
    this.remoteAddress = remoteAddress;
    this.remotePort = remotePort;
  }

  once(_event: "close", listener: () => void): void {
    this.listener = listener;
  }

  destroy(): void {
    this.isOpen = false;
    this.listener();
  }
}

const BOUNDS = { unauthenticated: 4, authenticated: 4, perUser: 3 };

function connect(guard: ConnectionGuard, address: string, count: number, user?: string): FakeSocket[] {
  return Array.from({ length: count }, (_, i) => {
    const socket = new FakeSocket(address, 1000 + i);
    guard.accept(socket);
    if (user !== undefined) guard.authenticate(socket, user);
    return socket;
  });
}

const openOf = (sockets: readonly FakeSocket[]): boolean[] => sockets.map(({ isOpen }) => isOpen);

describe("ConnectionGuard", () => {
  it("closes the oldest unauthenticated connections, never those of clients", () => {
    const guard = new ConnectionGuard(BOUNDS);
    const clients = connect(guard, "10.0.0.2", 2, "alice");
    const [probe] = connect(guard, "10.0.0.3", 1);
    const flood = connect(guard, "10.0.0.4", 5);
    expect(openOf([...clients, probe!])).toEqual([true, true, true]);
    expect(openOf(flood)).toEqual([false, false, true, true, true]);
  });

  it("closes connections of the user with the most", () => {
    const guard = new ConnectionGuard(BOUNDS);
    const [alice] = connect(guard, "10.0.0.2", 1, "alice");
    const bob = connect(guard, "10.0.0.3", 5, "bob");
    expect(openOf(bob)).toEqual([false, false, true, true, true]);
    const [carol] = connect(guard, "10.0.0.4", 1, "carol");
    expect(openOf([alice!, carol!, ...bob.slice(2)])).toEqual([true, true, false, true, true]);
  });

  it("closes a connection that sends only invalid credentials", () => {
    const guard = new ConnectionGuard(BOUNDS);
    const [unauthenticated] = connect(guard, "10.0.0.2", 1);
    const [client] = connect(guard, "10.0.0.3", 1, "alice");
    for (let i = 0; i < 20; i++) for (const socket of [unauthenticated!, client!]) guard.refuse(socket);
    expect(openOf([unauthenticated!, client!])).toEqual([false, true]);
  });
});
