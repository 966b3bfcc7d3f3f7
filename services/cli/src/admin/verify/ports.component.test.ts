import { once } from "node:events";
import { createServer } from "node:net";
import { HOST_SOCKETS } from "@trireme/contracts";
import { PORTS } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { checkPorts } from "./ports.ts";

it("finds an internal port that is open only at an IPv6 address of a node", async () => {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen(PORTS.agentHttps, "::1"), "listening");
  onTestFinished(() => void server.close());
  const report = JSON.stringify({ addresses: [], ipv6Addresses: ["::1"], listeners: [] });
  const node = { metadata: { annotations: { [HOST_SOCKETS]: report } } };
  const machine = { name: "a", role: "node", address: "127.0.0.9", publicAddress: "127.0.0.9", isReady: true, node };
  const results = await checkPorts({ machines: [machine] } as never, false);
  expect(results.map(({ message }) => message)).toContain("a (::1) accepts connections from this computer at 10250");
});
