import { type LogLine, LogLines } from "@trireme/client";
import { LogsRequest } from "@trireme/proto/trireme/api/v1/manifest";
import { type StatusError, isUnavailable } from "./status-error.ts";
import type { CallSettings, Transport } from "./transport.ts";
import { waitToReopen } from "./watch.ts";

export interface LogOptions extends CallSettings {
  readonly namespace: string;
  readonly pod: string;
  /** Default: the pod's only container. */
  readonly container?: string;
  /** Wait for new lines until the container exits. */
  readonly follow?: boolean;
  readonly tailLines?: number;
  readonly sinceSeconds?: number;
  /** Read the log of the previous container instance. */
  readonly previous?: boolean;
}

/**
 * Yields the lines of a container's log. After a disconnect it resumes after the last line, on another server if
 * necessary. Returns when the log ends or the signal aborts.
 */
export async function* logs(transport: Transport, options: LogOptions): AsyncGenerator<LogLine, void, undefined> {
  const { namespace, pod, container, follow, tailLines, sinceSeconds, previous, signal, timeoutMs } = options;
  const what = `logs of pod ${namespace}/${pod}`;
  const deadline = timeoutMs === undefined ? undefined : Date.now() + timeoutMs;
  const lines = new LogLines();
  for (;;) {
    const from = lines.resumeFromMs();
    const start =
      from === undefined
        ? {
            ...(tailLines === undefined ? {} : { tailLines: BigInt(tailLines) }),
            ...(sinceSeconds === undefined ? {} : { sinceSeconds: BigInt(sinceSeconds) }),
          }
        : { sinceTimeMs: BigInt(from) };
    const request = LogsRequest.fromPartial({
      namespace,
      pod,
      container: container ?? "",
      follow: follow ?? false,
      previous: previous ?? false,
      timestamps: true,
      ...start,
    });
    const settings = {
      ...(signal === undefined ? {} : { signal }),
      ...(deadline === undefined ? {} : { timeoutMs: Math.max(1, deadline - Date.now()) }),
    };
    try {
      const chunks = transport.stream(what, settings, (client, metadata, callOptions) =>
        client.logs(request, metadata, callOptions),
      );
      for await (const { data } of chunks) yield* lines.push(data);
      yield* lines.end();
      return;
    } catch (thrown) {
      if (signal?.aborted === true) return;
      if (!isUnavailable(thrown as StatusError)) throw thrown;
    }
    lines.restart();
    if (!(await waitToReopen(signal))) return;
  }
}
