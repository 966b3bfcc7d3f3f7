// `node peer.ts serve PORT...`: an HTTP server with short responses.
// `node peer.ts load SECONDS SOURCE HOST PORT SOURCE HOST PORT`: sends requests from two addresses to two servers in turn, each
// on a new connection. Prints `[{meanMs, p99Ms}, {meanMs, p99Ms}]`.
import { once } from "node:events";
import { connect, createServer } from "node:net";

const RESPONSE = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const REQUEST = "GET / HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n";
const CLIENTS = 4;

/** Sends a request and returns its duration. */
function send(localAddress: string, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const start = performance.now();
    const socket = connect({ host, port, localAddress }, () => socket.write(REQUEST));
    socket.on("error", reject).resume();
    socket.on("end", () => resolve(performance.now() - start));
  });
}

async function load(seconds: number, targets: readonly string[]): Promise<void> {
  const latencies = [[], []] as [number[], number[]];
  const end = performance.now() + seconds * 1000;
  const client = async (): Promise<void> => {
    while (performance.now() < end) {
      for (const [index, durations] of latencies.entries()) {
        const [source = "", host = "", port] = targets.slice(index * 3);
        durations.push(await send(source, host, Number(port)));
      }
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  const results = latencies.map((durations) => ({
    meanMs: durations.reduce((sum, one) => sum + one, 0) / durations.length,
    p99Ms: durations.toSorted((a, b) => a - b)[Math.floor(durations.length * 0.99)],
  }));
  console.log(JSON.stringify(results));
}

const [role, first, ...targets] = process.argv.slice(2);
if (role === "load") await load(Number(first), targets);
else {
  const ports = [first, ...targets].map(Number);
  const listening = ports.map((port) => {
    const server = createServer((socket) => {
      socket.on("error", () => undefined);
      // Support keep-alive, since proxies reuse their connections.
      socket.on("data", (data) => {
        if (data.includes("Connection: close")) socket.end(RESPONSE);
        else socket.write(RESPONSE);
      });
    });
    return once(server.listen(port), "listening");
  });
  await Promise.all(listening);
  console.log("ready");
}
