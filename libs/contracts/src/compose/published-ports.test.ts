import { HOST_SOCKETS } from "@trireme/api";
import { expect, it } from "vitest";
import { MAX_HOST_ADDRESSES, MAX_HOST_LISTENERS, hostSocketsOf, listenerOn } from "./published-ports.ts";

it("reads no more of a node's report than an agent sends", () => {
  const many = Array.from({ length: 1000 }, () => ({}));
  const annotations = { [HOST_SOCKETS]: JSON.stringify({ addresses: many, listeners: many }) };
  const { addresses, listeners } = hostSocketsOf({ metadata: { name: "n", annotations } })!;
  expect([addresses.length, listeners.length]).toEqual([MAX_HOST_ADDRESSES, MAX_HOST_LISTENERS]);
});

it.each([
  ["0.0.0.0", "0.0.0.0", true],
  ["0.0.0.0", "127.0.0.1", true],
  ["0.0.0.0", "192.0.2.1", true],
  ["0.0.0.0", "127.0.0.53", false],
  ["192.0.2.2", "0.0.0.0", true],
  ["192.0.2.2", "192.0.2.2", true],
  ["192.0.2.2", "192.0.2.1", false],
])("a port on %s takes the traffic of a listener on %s: %s", (wanted, address, expected) => {
  const listeners = [52, 53].map((port) => ({ protocol: "tcp", address, port, program: "" }));
  const found = listenerOn({ protocol: "tcp", address: wanted, port: 53 }, listeners, ["192.0.2.1"]);
  expect(found).toBe(expected ? listeners[1] : undefined);
});
