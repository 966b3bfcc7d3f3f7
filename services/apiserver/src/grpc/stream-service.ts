import type { ServerDuplexStream } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import { PODS, type Resource } from "@trireme/api";
import type {
  AttachRequest,
  AttachResponse,
  ExecRequest,
  ExecResponse,
  ManifestServiceServer,
  PortForwardRequest,
  PortForwardResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { CHANNEL, PodChannels } from "../egress/pod-channels.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { PORT_FORWARD, REMOTE_COMMAND, type StreamKind } from "../egress/pod-streams.ts";
import { type CallContext, type CallHandler, send } from "./call-handler.ts";
import { exitCodeOf } from "./exit-code.ts";
import { required } from "./targets.ts";

const OPENED = { $case: "opened", value: {} } as const;

type StreamMethods = Pick<ManifestServiceServer, "exec" | "attach" | "portForward">;

/** Returns the exec, attach and port-forward handlers, which share their implementation with the REST API. */
export function streamMethods(pipeline: RequestPipeline, calls: CallHandler): StreamMethods {
  return {
    exec: calls.stream<ServerDuplexStream<ExecRequest, ExecResponse>>("exec", async (context, call) => {
      const requests = requestsOf(call);
      const open = await openOf(requests);
      const query = new URLSearchParams(open.command.map((word): [string, string] => ["command", word]));
      const channels = await connect(pipeline, context, "exec", { ...open, query });
      const text = await forwardCommand(channels, open, requests, call);
      await send(call, { message: { $case: "exit", value: { code: exitCodeOf(text) } } });
    }),
    attach: calls.stream<ServerDuplexStream<AttachRequest, AttachResponse>>("attach", async (context, call) => {
      const requests = requestsOf(call);
      const open = await openOf(requests);
      const channels = await connect(pipeline, context, "attach", { ...open, query: new URLSearchParams() });
      // Throws the runtime's error. Attach returns no exit code; clients read it from the pod's status.
      exitCodeOf(await forwardCommand(channels, open, requests, call));
    }),
    portForward: calls.stream<ServerDuplexStream<PortForwardRequest, PortForwardResponse>>(
      "portforward",
      async (context, call) => {
        const requests = requestsOf(call);
        const open = await openOf(requests);
        if (open.port < 1 || open.port > 65_535) {
          throw new TriremeError("BadRequest", `open.port: Invalid value: ${open.port}: must be between 1 and 65535`);
        }
        const query = new URLSearchParams({ ports: String(open.port) });
        await forward(await openChannels(pipeline, context, "portforward", open, query), requests, call);
      },
    ),
  };
}

/** Iterates over a call's requests. The stream stays open afterwards, so that the status can still be sent. */
function requestsOf<Q, A>(call: ServerDuplexStream<Q, A>): AsyncIterator<Q> {
  return (call.iterator({ destroyOnReturn: false }) as AsyncIterable<Q>)[Symbol.asyncIterator]();
}

/** Reads the first request, which must be `open`. */
async function openOf<Q extends { message?: { $case: string; value: unknown } | undefined }>(
  requests: AsyncIterator<Q>,
): Promise<Extract<Q["message"], { $case: "open" }>["value"]> {
  const first = await requests.next();
  const message = first.done === true ? undefined : first.value.message;
  if (message?.$case !== "open")
    throw new TriremeError("BadRequest", "open: Required value: the first request must be `open`");
  return message.value as Extract<Q["message"], { $case: "open" }>["value"];
}

interface PodRef {
  readonly namespace: string;
  readonly pod: string;
}

async function openChannels(
  pipeline: RequestPipeline,
  { caller, signal }: CallContext,
  kind: StreamKind,
  { namespace, pod }: PodRef,
  query: URLSearchParams,
): Promise<PodChannels> {
  if (namespace === "") throw required("open.namespace");
  if (pod === "") throw required("open.pod");
  const of = { resource: PODS as Resource, namespace, name: pod };
  const protocol = kind === "portforward" ? PORT_FORWARD : REMOTE_COMMAND;
  return new PodChannels(await pipeline.stream(caller, of, kind, query, [protocol], signal));
}

interface RemoteCommand extends PodRef {
  readonly container: string;
  readonly stdin: boolean;
  readonly tty: boolean;
  readonly query: URLSearchParams;
}

function connect(
  pipeline: RequestPipeline,
  context: CallContext,
  kind: StreamKind,
  open: RemoteCommand,
): Promise<PodChannels> {
  const { query, container, stdin, tty } = open;
  if (container !== "") query.set("container", container);
  for (const [name, wanted] of Object.entries({ stdin, stdout: true, stderr: !tty, tty })) {
    if (wanted) query.set(name, "true");
  }
  return openChannels(pipeline, context, kind, open, query);
}

/** Forwards input and output until the command ends. Returns the runtime's final Status. */
async function forwardCommand<Q extends ExecRequest | AttachRequest, A extends ExecResponse | AttachResponse>(
  channels: PodChannels,
  { stdin, tty }: { readonly stdin: boolean; readonly tty: boolean },
  requests: AsyncIterator<Q>,
  call: ServerDuplexStream<Q, A>,
): Promise<string> {
  await send(call, { message: OPENED } as A);
  const input = async (): Promise<void> => {
    for (let next = await requests.next(); next.done !== true; next = await requests.next()) {
      const { message } = next.value;
      if (message?.$case === "stdin" && stdin) await channels.write(CHANNEL.stdin, message.value);
      else if (message?.$case === "resize" && tty) {
        const { columns, rows } = message.value;
        const size = Buffer.from(`${JSON.stringify({ Width: columns, Height: rows })}\n`);
        await channels.write(CHANNEL.resize, size);
      } else
        throw new TriremeError(
          "BadRequest",
          `unexpected message (${message?.$case ?? "nothing"}): not requested by \`open\``,
        );
    }
    channels.end(CHANNEL.stdin);
  };
  return runBoth(channels, input, async () => {
    let status = "";
    for await (const { channel, data } of channels.output()) {
      if (channel === CHANNEL.error) status = data.toString();
      else await send(call, { message: { $case: channel === CHANNEL.stdout ? "stdout" : "stderr", value: data } } as A);
    }
    return status;
  });
}

/** Relays a port-forward connection until the pod closes it. */
async function forward(
  channels: PodChannels,
  requests: AsyncIterator<PortForwardRequest>,
  call: ServerDuplexStream<PortForwardRequest, PortForwardResponse>,
): Promise<void> {
  await send(call, { message: OPENED });
  const input = async (): Promise<void> => {
    for (let next = await requests.next(); next.done !== true; next = await requests.next()) {
      const { message } = next.value;
      if (message?.$case !== "data") throw new TriremeError("BadRequest", "only `data` is allowed after `open`");
      await channels.write(0, message.value);
    }
    channels.end(0);
  };
  await runBoth(channels, input, async () => {
    for await (const { channel, data } of channels.output()) {
      if (channel === 0) await send(call, { message: { $case: "data", value: data } });
      else throw new TriremeError("InternalError", `the container runtime returned: ${data.toString()}`);
    }
  });
}

/** Runs `input` and `output` concurrently until `output` finishes or `input` fails. */
async function runBoth<T>(channels: PodChannels, input: () => Promise<void>, output: () => Promise<T>): Promise<T> {
  const failure = new Promise<never>((_, reject) => void input().catch(reject));
  const result = output();
  // Only the first error is reported.
  result.catch(() => undefined);
  failure.catch(() => undefined);
  try {
    return await Promise.race([result, failure]);
  } finally {
    channels.close();
  }
}
