import { credentials } from "@grpc/grpc-js";
import type { ClientReadableStream } from "@grpc/grpc-js";
import { TaskDelete, TaskExit, TaskOOM, TaskStart } from "@trireme/proto/containerd/events/task";
import { EventsClient } from "@trireme/proto/containerd/services/events/v1/events";
import type { Envelope } from "@trireme/proto/containerd/services/events/v1/events";

/** A lifecycle event for a container's main process. For a sandbox, `containerId` is the sandbox ID. */
export interface RuntimeEvent {
  readonly type: "start" | "exit" | "oom" | "delete";
  readonly containerId: string;
}

/** Delay before resubscribing; containerd restarts within about 150 ms. */
const RETRY_MS = 100;
const FILTER = 'namespace==k8s.io,topic~="^/tasks/"';

/**
 * Decodes an event. Returns undefined for events that do not concern a container's main process, such as the end of an
 * exec.
 */
export function decodeEvent(envelope: Envelope): RuntimeEvent | undefined {
  const bytes = envelope.event?.value;
  if (bytes === undefined) return undefined;
  switch (envelope.topic) {
    case "/tasks/start":
      return { type: "start", containerId: TaskStart.decode(bytes).containerId };
    case "/tasks/exit": {
      const exit = TaskExit.decode(bytes);
      // `id` differs from the container's id if another process in the container, such as an exec, has exited.
      return exit.id === exit.containerId ? { type: "exit", containerId: exit.containerId } : undefined;
    }
    case "/tasks/oom":
      return { type: "oom", containerId: TaskOOM.decode(bytes).containerId };
    case "/tasks/delete": {
      const gone = TaskDelete.decode(bytes);
      return gone.id === "" || gone.id === gone.containerId
        ? { type: "delete", containerId: gone.containerId }
        : undefined;
    }
    default:
      return undefined;
  }
}

/**
 * Subscribes to containerd's events on the CRI socket. Calls `onGap` at start and after each reconnect: events may have
 * been missed, and the caller must relist. Returns a function that unsubscribes.
 */
export function watchRuntimeEvents(options: {
  readonly socket: string;
  readonly onEvent: (event: RuntimeEvent) => void;
  readonly onGap: () => void;
}): () => void {
  let stopped = false;
  let client: EventsClient | undefined;
  let stream: ClientReadableStream<Envelope> | undefined;
  let retry: NodeJS.Timeout | undefined;

  const connect = (): void => {
    if (stopped) return;
    // Use a new client per attempt: an existing channel would wait for its backoff.
    client = new EventsClient(`unix://${options.socket}`, credentials.createInsecure());
    stream = client.subscribe({ filters: [FILTER] });
    let ended = false;
    const reconnect = (): void => {
      if (ended) return;
      ended = true;
      client?.close();
      if (!stopped) retry = setTimeout(connect, RETRY_MS);
    };
    stream.on("metadata", options.onGap);
    stream.on("data", (envelope: Envelope) => {
      const event = decodeEvent(envelope);
      if (event !== undefined) options.onEvent(event);
    });
    // Resubscribe and relist after any error.
    stream.on("error", reconnect);
    stream.on("end", reconnect);
    options.onGap();
  };
  connect();
  return () => {
    stopped = true;
    clearTimeout(retry);
    stream?.cancel();
    client?.close();
  };
}
