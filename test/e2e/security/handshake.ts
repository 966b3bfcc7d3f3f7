import { type ConnectionOptions, connect } from "node:tls";

/**
 * Starts a TLS connection, and returns how it ended within `timeoutMs`: `accepted`, `open` (no response yet) or
 * `rejected: <reason>`. The server's certificate is not verified.
 */
export function handshake(host: string, port: number, options: ConnectionOptions, timeoutMs = 30_000): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, rejectUnauthorized: false, ALPNProtocols: ["h2"], ...options });
    const done = (outcome: string): void => {
      socket.destroy();
      resolve(outcome);
    };
    // With TLS 1.3, a client's certificate is rejected after the client has finished its handshake.
    socket.once("data", () => done("accepted"));
    socket.once("error", (error) => done(`rejected: ${error.message}`));
    socket.once("close", () => done("rejected: closed"));
    socket.setTimeout(timeoutMs, () => done("open"));
  });
}
