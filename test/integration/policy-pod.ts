// Test pod for NetworkPolicies. Serves TCP and UDP on ports 80 and 81. On reading `{round, targets}` from stdin, it
// dials each `protocol:address:port` target until the next line arrives, and prints `{round, reached, source}` for each
// response. With the arguments `GID PORT` it plays a process of a node: it has this group and serves this port.
import { createSocket } from "node:dgram";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";

const RESEND_MS = 200;

const [gid, proxyPort] = process.argv.slice(2).map(Number);
if (gid !== undefined) process.setgid!(gid);

for (const port of proxyPort === undefined ? [80, 81] : [proxyPort]) {
  createServer((socket) => {
    socket.on("error", () => undefined).write(`${socket.remoteAddress} `);
    socket.pipe(socket);
  }).listen(port, "0.0.0.0");
  const server = createSocket("udp4");
  server.on("message", (_, from) => server.send(from.address, from.port, from.address)).on("error", () => undefined);
  server.bind(port);
}

let stops: (() => void)[] = [];

function reach(target: string, print: (event: string, source?: string) => void): () => void {
  const [protocol, address = "", port = ""] = target.split(":");
  const onResponse = (data: Buffer): void => print("reached", String(data).split(" ")[0]);
  if (protocol === "tcp") {
    const socket = connect(Number(port), address);
    socket.once("data", onResponse).on("error", () => print("ended"));
    socket.write(".");
    // Keep sending, since a broken connection is only detected on write.
    const sending = setInterval(() => socket.connecting || socket.write("."), RESEND_MS);
    socket.on("close", () => clearInterval(sending));
    return () => socket.destroy();
  }
  const socket = createSocket("udp4").on("error", () => undefined);
  socket.bind(() => socket.setBroadcast(true));
  const send = (): void => socket.send(".", Number(port), address, () => undefined);
  const timer = setInterval(send, RESEND_MS);
  socket.once("message", onResponse);
  send();
  return () => {
    clearInterval(timer);
    socket.close();
  };
}

console.log("{}");
createInterface({ input: process.stdin })
  .on("line", (line) => {
    const { round, targets } = JSON.parse(line) as { round: number; targets: string[] };
    for (const stop of stops) stop();
    stops = targets.map((target) =>
      reach(target, (event, source) => console.log(JSON.stringify({ round, [event]: target, source }))),
    );
  })
  .on("close", () => process.exit(0));
