import { LogLines } from "@trireme/client";
import { LogsRequest } from "@trireme/proto/trireme/api/v1/manifest";
import { isCancelled } from "./status-error.ts";
import type { Transport } from "./transport.ts";
import type { LogLine, LogOptions } from "./types.ts";

export async function* logs(transport: Transport, options: LogOptions): AsyncGenerator<LogLine, void, undefined> {
  const { namespace, pod, container = "", follow = false, previous = false, tailLines, sinceSeconds } = options;
  const lines = new LogLines();
  const request = (): LogsRequest => {
    lines.restart();
    const from = lines.resumeFromMs();
    const start =
      from === undefined
        ? { tailLines: toBigInt(tailLines), sinceSeconds: toBigInt(sinceSeconds) }
        : { sinceTimeMs: BigInt(from) };
    return LogsRequest.fromPartial({ namespace, pod, container, follow, previous, timestamps: true, ...start });
  };
  const what = `logs of pod ${namespace}/${pod}`;
  const chunks = transport.stream(what, { ...options, hasHeartbeats: false }, ({ manifests }, ...rest) =>
    manifests.logs(request(), ...rest),
  );
  try {
    for await (const { data } of chunks) yield* lines.push(data);
    yield* lines.end();
  } catch (thrown) {
    if (!isCancelled(thrown)) throw thrown;
  }
}

export function toBigInt(value: number | undefined): bigint | undefined {
  return value === undefined ? undefined : BigInt(value);
}
