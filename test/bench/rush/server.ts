// The program of a replica. It serves one request at a time in 100 ms, even if the visitor has left, as most do.
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";

const WORK_MS = 100;

let queue: Promise<unknown> = Promise.resolve();
createServer((_, response) => {
  queue = queue.then(() => setTimeout(WORK_MS)).then(() => response.end("ok\n"));
}).listen(8080);
process.on("SIGTERM", () => process.exit());
