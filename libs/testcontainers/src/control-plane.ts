import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorFrom } from "@trireme/base";
import { type GrpcClient, connect } from "@trireme/grpc-client";
import { startProgram } from "@trireme/system";
import { findRoot } from "./root.ts";

export interface ControlPlaneOptions {
  /** Default: 60,000. */
  readonly startupTimeoutMs?: number;
}

/** The API with its controllers and scheduler, on 127.0.0.1. It has no nodes, so pods stay Pending. */
export interface ControlPlane extends AsyncDisposable {
  /** Returns the path of the administrator's kubeconfig. */
  getKubeconfig(): string;
  /** Returns the administrator's gRPC client, which `stop` closes. */
  getClient(): GrpcClient;
  /** Returns the log so far, one JSON object per line. Throws after `stop`. */
  getLog(): string;
  /** Ends the process, and deletes all objects and files. Idempotent. */
  stop(): Promise<void>;
}

/** The number of characters of the log that an error shows. */
const LOG_TAIL = 4_000;

/**
 * Starts a control plane in a child process, without root or Docker. It ends with this process at the latest.
 * Rejects with the end of its log if it exits or times out.
 */
export async function startControlPlane(options: ControlPlaneOptions = {}): Promise<ControlPlane> {
  const { startupTimeoutMs = 60_000 } = options;
  const program = join(findRoot(), ".build/ephemeral-control.mjs");
  const dir = mkdtempSync(join(tmpdir(), "trireme-control-"));
  const logFile = join(dir, "control.log");
  const kubeconfig = join(dir, "kubeconfig");
  const log = openSync(logFile, "w");
  // Detached, so that a signal to the test's process group does not prevent the cleanup. Variables would act as flags.
  const child = startProgram([process.execPath, "--disable-warning=ExperimentalWarning", "--", program, dir], {
    detached: true,
    env: {},
    stdio: ["pipe", log, log, "pipe"],
  });
  closeSync(log);
  const ended = once(child, "exit").then(([code, signal]) => `it exited with ${code ?? signal}`, String);
  const getLog = (): string => readFileSync(logFile, "utf8");
  let client: GrpcClient | undefined;
  const stop = async (): Promise<void> => {
    client?.close();
    child.ref();
    child.kill("SIGKILL");
    await ended;
    rmSync(dir, { recursive: true, force: true });
  };
  const ready = child.stdio[3] as Socket;
  try {
    const signal = AbortSignal.timeout(startupTimeoutMs);
    const timedOut = () => `it was not ready within ${startupTimeoutMs} ms`;
    const problem = await Promise.race([ended, once(ready, "data", { signal }).then(() => undefined, timedOut)]);
    if (problem !== undefined) throw new Error(problem);
    client = connect({ kubeconfig });
  } catch (thrown) {
    const message = `the control plane did not start: ${errorFrom(thrown).message}\n${getLog().slice(-LOG_TAIL)}`;
    await stop();
    throw new Error(message.trim(), { cause: thrown });
  }
  // A test that omits `stop` still exits.
  for (const handle of [child, child.stdin as Socket, ready]) handle.unref();
  return { getKubeconfig: () => kubeconfig, getClient: () => client, getLog, stop, [Symbol.asyncDispose]: stop };
}
