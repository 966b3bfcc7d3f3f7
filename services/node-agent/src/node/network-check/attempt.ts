/** A TCP connection or, with `query`, a DNS query over UDP. */
export interface Attempt {
  readonly host: string;
  readonly port: number;
  readonly query?: { readonly name: string; readonly needsAnswer: boolean } | undefined;
  readonly timeoutMs: number;
}

/**
 * Makes an attempt, and returns why it failed or null. Probe pods run the source text of this function, so it must not
 * refer to anything else in this module.
 */
export function attempt({ host, port, query, timeoutMs }: Attempt): Promise<string | null> {
  const { promise, resolve } = Promise.withResolvers<string | null>();
  const fail = (error: NodeJS.ErrnoException): void => resolve(error.code ?? error.message);
  // A response that arrived while this process had no CPU is read before the immediate.
  const timer = setTimeout(() => setImmediate(resolve, "timed out"), timeoutMs);
  void promise.then(() => clearTimeout(timer));
  if (query === undefined) {
    const connection = process.getBuiltinModule("node:net").connect(port, host, () => resolve(null));
    connection.on("error", fail);
    return promise.finally(() => connection.destroy());
  }
  // A recursive query for an A record (RFC 1035, 4.1).
  const labels = query.name.split(".").flatMap((label) => [label.length, ...Buffer.from(label)]);
  const message = Buffer.from([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1]);
  const socket = process.getBuiltinModule("node:dgram").createSocket("udp4").on("error", fail);
  socket.on("message", (response) =>
    resolve(!query.needsAnswer || response[7] ? null : `no address for ${query.name}`),
  );
  let resend: NodeJS.Timeout | undefined;
  socket.on("connect", () => {
    socket.send(message);
    resend = setInterval(() => socket.send(message), 1000);
  });
  socket.connect(port, host);
  return promise.finally(() => {
    clearInterval(resend);
    socket.close();
  });
}
