/** The commands of probes and hooks. containerd buffers up to 32 MiB of output for each, within its memory limit. */
import { randomUUID } from "node:crypto";
import { type Clock, MAX_TIMEOUT_MS } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { Logger } from "@trireme/telemetry";
import { parseSpec } from "../model/spec/oci-spec.ts";

/** For how long the output is discarded after a kill. */
const SILENT_MS = 3_600_000;
const NOTE = Buffer.from("no output is kept for an hour after containerd has exceeded its memory limit");

interface ExecOptions {
  readonly cri: Pick<Cri, "addProcess">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Like `execSync`, which has no field for a user, but discards the output. `spec` is that of an OCI process. */
export async function execSilently({ clock, cri, log }: ExecOptions, id: string, spec: string, timeoutSeconds: number) {
  const failed = (err: unknown): void => log.debug("failed to control command", { err });
  const streams = { terminal: false, stdin: "", stdout: "", stderr: "" };
  const child = await cri.addProcess({ containerId: id, execId: randomUUID(), ...streams }, spec);
  const cancel = clock.after(Math.min(timeoutSeconds * 1000, MAX_TIMEOUT_MS), () => void child.kill().catch(failed));
  try {
    await child.start();
    return { exitCode: await child.wait(), stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
  } finally {
    cancel();
    await child.remove().catch(failed);
  }
}

/** Returns an `execSync` that discards the output after a kill of containerd, so that no pod can repeat the kill. */
export function guardedExec(options: ExecOptions & { readonly cri: Cri }, kills: () => number): Cri["execSync"] {
  const { clock, cri } = options;
  let last = { kills: 0, at: -Infinity };
  return async (id, args, timeoutSeconds) => {
    const now = { kills: kills(), at: clock.monotonic() };
    if (now.kills > last.kills) last = now;
    if (now.at - last.at > SILENT_MS) return cri.execSync(id, args, timeoutSeconds);
    const { process: main } = Reflect.get(parseSpec(await cri.containerInfo(id)), "runtimeSpec") as { process: object };
    const spec = JSON.stringify({ ...main, args, terminal: false });
    return { ...(await execSilently(options, id, spec, timeoutSeconds)), stderr: NOTE };
  };
}
