/** Relays the UDP ports in a file of routes, for which haproxy has no support. Exits once the file is removed. */
import { existsSync, readFileSync } from "node:fs";
import { UdpRelay } from "@trireme/machine";
import type { Route } from "../../proxy/loopback-ports.ts";

/** Interval for reading the file, and for retrying ports that another process uses. */
const POLL_MS = 1000;

const file = process.argv[2]!;
/** Keyed by the JSON of the route. Undefined after a failure, which is logged only once. */
const relays = new Map<string, UdpRelay | undefined>();

function update(): void {
  if (!existsSync(file)) process.exit(0);
  const routes = new Map((JSON.parse(readFileSync(file, "utf8")) as Route[]).map((one) => [JSON.stringify(one), one]));
  for (const [key, relay] of relays) {
    if (routes.has(key)) continue;
    relays.delete(key);
    relay?.close();
  }
  for (const [key, route] of routes) if (relays.get(key) === undefined) listen(key, route);
}

function listen(key: string, { address, port, target }: Route): void {
  const isRetry = relays.has(key);
  const relay = new UdpRelay(address, () => target);
  relays.set(key, relay);
  relay.listen(port, ({ message }) => {
    if (!isRetry)
      process.stderr.write(`${JSON.stringify({ time: new Date(), msg: "failed to listen", err: message })}\n`);
    relays.set(key, undefined);
    relay.close();
  });
}

update();
setInterval(update, POLL_MS);
