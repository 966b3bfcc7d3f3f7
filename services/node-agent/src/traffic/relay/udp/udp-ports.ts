import { UdpRelay } from "@trireme/machine";
import type { Route } from "../../proxy/loopback-ports.ts";

/** The relays of a set of UDP routes. */
export class UdpPorts {
  /** Keyed by the JSON of the route. Undefined after a failure. */
  private readonly relays = new Map<string, UdpRelay | undefined>();

  /** Listens on exactly these ports, and retries those that have failed. Reports only the first failure of each. */
  update(routes: readonly Route[], onError: (error: Error) => void): void {
    const wanted = new Map(routes.map((route) => [JSON.stringify(route), route]));
    for (const [key, relay] of this.relays) {
      if (wanted.has(key)) continue;
      this.relays.delete(key);
      relay?.close();
    }
    for (const [key, { address, port, target }] of wanted) {
      if (this.relays.get(key) !== undefined) continue;
      const isRetry = this.relays.has(key);
      const relay = new UdpRelay(address, () => target);
      this.relays.set(key, relay);
      relay.listen(port, (error) => {
        if (!isRetry) onError(error);
        this.relays.set(key, undefined);
        relay.close();
      });
    }
  }
}
