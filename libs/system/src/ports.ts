import { type AddressInfo, type Server, connect } from "node:net";

/** The errors with which the local kernel or a router reports that a machine does not respond. */
const UNREACHABLE = new Set(["EHOSTUNREACH", "ENETUNREACH", "EHOSTDOWN", "ETIMEDOUT"]);

/** `unknown` is a local failure, such as a lack of file descriptors. */
type PortState = "open" | "refused" | "silent" | "unknown";

/**
 * Opens a TCP connection and closes it. A kernel responds however busy its processes are, so `silent` distinguishes a
 * dead or partitioned machine from a slow one. The SYN is repeated after a second. Never rejects.
 */
export function probePort(host: string, port: number, timeoutMs: number): Promise<PortState> {
  const { promise, resolve } = Promise.withResolvers<PortState>();
  let timer: NodeJS.Timeout | undefined;
  const socket = connect(port, host, () => resolve("open"));
  socket.on("error", ({ code = "" }: NodeJS.ErrnoException) =>
    resolve(
      code === "ECONNREFUSED" || code === "ECONNRESET" ? "refused" : UNREACHABLE.has(code) ? "silent" : "unknown",
    ),
  );
  socket.once("connectionAttempt", () => {
    // If this process was stalled, the response may be waiting in the socket. It is read before an immediate runs.
    timer = setTimeout(() => setImmediate(resolve, "silent"), timeoutMs);
  });
  return promise.finally(() => {
    clearTimeout(timer);
    socket.destroy();
  });
}

const PAIR_ATTEMPTS = 100;

/**
 * Listens on a port that the kernel assigns, and on the next one: clients of a kubeconfig find gRPC after REST. The
 * sockets stay open, so no other process can take these ports. `listen` rejects if its port is taken.
 */
export async function listenOnPair(listen: (port: number) => Promise<Server>): Promise<[Server, Server]> {
  for (let attempt = 1; ; attempt++) {
    const first = await listen(0);
    try {
      return [first, await listen((first.address() as AddressInfo).port + 1)];
    } catch (thrown) {
      first.close();
      if (attempt === PAIR_ATTEMPTS) throw thrown;
    }
  }
}
