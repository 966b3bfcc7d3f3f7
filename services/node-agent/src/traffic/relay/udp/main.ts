/** Relays the UDP ports in a file of routes, for which haproxy has no support. Exits once the file is removed. */
import { existsSync, readFileSync } from "node:fs";
import { USERS } from "@trireme/machine";
import type { Route } from "../../proxy/loopback-ports.ts";
import { UdpPorts } from "./udp-ports.ts";

/** Interval for reading the file, and for retrying ports that another process uses. */
const POLL_MS = 1000;

// Packet filters identify the relay by its group. Without a sandbox, it starts as root.
if (process.getuid!() === 0) process.setgid!(USERS["udp-relay"]);

const file = process.argv[2]!;
const ports = new UdpPorts();

function update(): void {
  if (!existsSync(file)) process.exit(0);
  ports.update(JSON.parse(readFileSync(file, "utf8")) as Route[], ({ message }) => {
    process.stderr.write(`${JSON.stringify({ time: new Date(), msg: "failed to listen", err: message })}\n`);
  });
}

update();
setInterval(update, POLL_MS);
