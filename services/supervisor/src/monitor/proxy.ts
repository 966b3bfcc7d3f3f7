import { connect } from "node:net";

/** Shorter than the interval of the monitor, so that two checks do not overlap. */
const TIMEOUT_MS = 4_000;
/** The ingress proxy rejects this host itself, so no pod receives the request, and no counter includes it. */
const REQUEST = "GET / HTTP/1.1\r\nHost: ,\r\nConnection: close\r\n\r\n";

/**
 * Returns whether the ingress proxy handles a new connection. The kernel also accepts connections for a process that
 * hangs. A proxy that expects the PROXY protocol from this address closes the connection, which counts as a response.
 */
export function proxyResponds(address: string, port: number, timeoutMs = TIMEOUT_MS): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port, timeout: timeoutMs });
    const finish = (responds: boolean): void => {
      resolve(responds);
      socket.destroy();
    };
    socket.on("data", () => finish(true)).on("end", () => finish(true));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => finish(code === "ECONNRESET"));
    socket.on("timeout", () => finish(false));
    socket.write(REQUEST);
  });
}
