import { once } from "node:events";
import { type AddressInfo, type Socket, createServer } from "node:net";
import { type Pod, type Service, containersOf } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { isMember } from "@trireme/contracts";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../objects/output.ts";
import { type Target, subjectOf } from "../objects/resolve.ts";
import { type Channels, openChannels, write } from "./channels.ts";
import { choosePod } from "./containers.ts";

/** Maximum number of connections per port. Each has its own connection to the apiserver. */
const MAX_CONNECTIONS = 256;
const MAX_PORT = 65_535;

export interface Mapping {
  /** Zero selects a free port. */
  readonly local: number;
  /** Number or name of a port of the pods. */
  readonly remote: number | string;
}

/** Parses `[LOCAL:]REMOTE`. The remote port of a Service is translated to its target port. */
export function parseMapping(text: string, target: Target, pod: Pod): Mapping {
  const [, local, remote] = /^(?:(\d*):)?([a-z\d-]+)$/.exec(text) ?? [];
  if (remote === undefined || Number(remote) < 1 || [local, remote].some((port) => Number(port) > MAX_PORT)) {
    throw cliError("usage", `"${text}" must have the form [LOCAL:]REMOTE, with ports from 1 to ${MAX_PORT}`);
  }
  if (target.resource.kind !== "Service") return { local: Number(local ?? resolvePodPort(pod, remote)), remote };
  const ports = ((target.object as Service).spec?.ports ?? []).filter(({ protocol }) => protocol === "TCP");
  const found = ports.find(({ name, port }) => name === remote || port === Number(remote));
  if (found !== undefined) return { local: Number(local ?? found.port), remote: found.targetPort ?? found.port };
  throw cliError("not-found", `${subjectOf(target)} has no TCP port ${remote}`, {
    fix: `use one of: ${ports.map(({ port }) => port).join(", ")}`,
  });
}

/** Returns the number of a port that may be given by name. */
export function resolvePodPort(pod: Pod, port: number | string): number {
  const named = containersOf(pod)
    .flatMap(({ ports = [] }) => ports)
    .find(({ name }) => name === port);
  const number = named?.containerPort ?? Number(port);
  if (Number.isNaN(number))
    throw new TriremeError("NotFound", `pod "${pod.metadata.name}" has no port named "${port}"`);
  return number;
}

/** Forwards a local port until the process exits, and returns its number. Switches to another pod if the pod is gone. */
export async function forwardPort(
  client: Access["client"],
  target: Target,
  first: Pod,
  { local, remote }: Mapping,
  address: string,
): Promise<number> {
  let current = first;
  const openTo = (pod: Pod) =>
    openChannels(client, pod, "portforward", new URLSearchParams({ ports: `${resolvePodPort(pod, remote)}` }));
  const open = async (pod: Pod): Promise<Channels> => {
    // After a switchover, the former primary still accepts connections.
    if (isMember(pod)) return openTo(await choosePod(client, target));
    try {
      return await openTo(pod);
    } catch (thrown) {
      current = await choosePod(client, target);
      if (current.metadata.uid === pod.metadata.uid) throw thrown;
      return openTo(current);
    }
  };
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    // Clients such as browsers routinely reset their connections.
    socket.on("error", () => socket.destroy());
    open(current)
      .then((channels) => relay(socket, channels))
      .catch((thrown: unknown) => {
        if (socket.destroyed) return;
        printNote(`failed to forward a connection to port ${remote}: ${errorFrom(thrown).message}`);
        socket.resetAndDestroy();
      });
  });
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(local, address), "listening");
  return (server.address() as AddressInfo).port;
}

async function relay(socket: Socket, channels: Channels): Promise<void> {
  socket.once("close", () => channels.close());
  // The response may still arrive after the client has finished sending.
  channels.sendInput(socket.iterator({ destroyOnReturn: false }));
  const started = new Set<number>();
  for await (const { channel, data } of channels.read()) {
    // The first message of each channel is the port number.
    if (!started.has(channel)) started.add(channel);
    else if (channel === 0) await write(socket, data);
    else throw new TriremeError("BadGateway", data.toString());
  }
  socket.destroySoon();
}
