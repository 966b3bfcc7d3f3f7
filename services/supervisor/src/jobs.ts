import { mkdirSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { dirname } from "node:path";
import type { JobSpec } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import type { Log } from "./supervisor.ts";

/** A backup, a prune and the gateway, and those of a previous control process that are about to exit. */
const MAX_JOBS = 6;

/**
 * Runs the command for each connection to the socket, with the connection as its input and output, like inetd. The
 * permissions of the socket's folder limit the callers. Returns a function that stops listening.
 */
export function serveJobs({ socket, command }: JobSpec, log: Log): () => void {
  const onError = (thrown: unknown): void => log("failed to serve job", { socket, err: String(thrown) });
  let running = 0;
  const server = createServer({ pauseOnConnect: true }, (connection) => {
    if (running < MAX_JOBS) {
      running++;
      startProgram(command, { stdio: [connection, connection, "inherit"], cwd: "/" })
        .on("error", onError)
        .on("close", () => running--);
    }
    connection.destroy();
  }).on("error", onError);
  try {
    mkdirSync(dirname(socket), { recursive: true, mode: 0o700 });
    rmSync(socket, { force: true });
    server.listen({ path: socket, writableAll: true });
  } catch (thrown) {
    onError(thrown);
  }
  return () => void server.close();
}
