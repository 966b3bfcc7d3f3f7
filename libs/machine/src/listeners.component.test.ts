import { createSocket } from "node:dgram";
import { once } from "node:events";
import { expect, it, onTestFinished, vi } from "vitest";
import { parseListeners } from "./listeners.ts";
import { UdpRelay } from "./udp-relay.ts";

it("lists the sockets of other programs that accept IPv4 clients", () => {
  const text = `udp UNCONN 0 0 127.0.0.53%lo:53 0.0.0.0:* users:(("systemd-resolve",pid=5,fd=1))
udp UNCONN 0 0 0.0.0.0:40000 0.0.0.0:* users:(("client",pid=6,fd=1))
tcp LISTEN 0 9 *:22 *:*
tcp LISTEN 0 9 [::]:80 [::]:* users:(("haproxy",pid=7,fd=1))
tcp LISTEN 0 9 [::ffff:127.0.0.1]:8080 *:* users:(("java",pid=8,fd=1))
tcp LISTEN 0 9 127.0.0.1:81 0.0.0.0:* users:(("node",pid=9,fd=1))`;
  expect(parseListeners(text, (pid) => pid === 9).map((one) => Object.values(one).join(" "))).toEqual([
    "tcp 0.0.0.0 22 ",
    "udp 127.0.0.53 53 systemd-resolve",
    "tcp 127.0.0.1 8080 java",
  ]);
});

it("relays datagrams and their replies", async () => {
  const echo = createSocket("udp4", (data, from) => echo.send(data, from.port, from.address));
  await once(echo.bind(0, "127.0.0.1"), "listening");
  const { port } = echo.address();
  const relay = new UdpRelay("127.0.0.2", () => ({ host: "127.0.0.1", port })).listen(port, (error) =>
    expect.unreachable(error.message),
  );
  const replies: string[] = [];
  const client = createSocket("udp4", (data, from) => replies.push(`${String(data)} ${from.address}`));
  onTestFinished(() => [echo, relay, client].forEach((one) => one.close()));
  await vi.waitFor(() => {
    client.send("ping", port, "127.0.0.2");
    expect(replies).toContain("ping 127.0.0.2");
  }, 10_000);
});
