import { once } from "node:events";
import { type Socket, connect } from "node:net";
import { networkInterfaces } from "node:os";
import { type ServerDuplexStream, type ServiceError, status } from "@grpc/grpc-js";
import { parseIpv4, parsePort, proxyProblem } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { DialOpen, DialRequest, DialResponse } from "@trireme/proto/trireme/node/v1/node";
import type { RuntimePod } from "../../model/facts.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { firstMessage } from "./tunnel.ts";

export type DialCall = ServerDuplexStream<DialRequest, DialResponse>;

export type DialedPods = Pick<RuntimeIndex, "get" | "readPod">;

/** Connection timeout. Pods are at most one hop away. */
const CONNECT_TIMEOUT_MS = 5000;

/** Idle timeout, the same as for exec, attach and port-forward streams. */
const IDLE_MS = 4 * 60 * 60 * 1000;

const EMPTY = Buffer.alloc(0);

/**
 * Proxies one TCP connection for an apiserver, propagating back-pressure and half-close in both directions. Resolves
 * when the connection closes. Throws BadRequest if the address is not allowed.
 */
export async function serveDial(
  call: DialCall,
  pods: DialedPods,
  check: (open: DialOpen) => void = checkAddress,
): Promise<void> {
  const closed = new AbortController();
  for (const event of ["cancelled", "close", "error"]) call.once(event, () => closed.abort());
  const open = await firstMessage<DialOpen>(call);
  check(open);
  // The cache is read first, so that connections do not depend on the runtime's daemon.
  const { address, podUid } = open;
  const isCurrent =
    podUid === "" || hasAddress(pods.get(podUid), address) || hasAddress(await pods.readPod(podUid), address);
  if (closed.signal.aborted) return;
  if (!isCurrent) {
    call.write({ opened: { errorCode: "EHOSTUNREACH" }, data: EMPTY, end: false });
    return void call.end();
  }
  const socket = connect({ host: open.address, port: open.port, allowHalfOpen: true, noDelay: true });
  closed.signal.addEventListener("abort", () => socket.destroy(), { once: true });
  const errorCode = await connected(socket, closed.signal);
  call.write({ opened: { errorCode }, data: EMPTY, end: false });
  if (errorCode === "") await forward(call, socket);
  else call.end();
}

/** A ready sandbox without an IP is on the node's network. */
function hasAddress(pod: RuntimePod | undefined, address: string): boolean {
  return pod?.sandboxes.some(({ ip, ready }) => ready && (ip === address || ip === "")) ?? false;
}

/** Waits for the socket to connect. Returns "" on success, or an error code such as ECONNREFUSED. */
async function connected(socket: Socket, signal: AbortSignal): Promise<string> {
  const timer = setTimeout(() => socket.destroy(systemError("ETIMEDOUT")), CONNECT_TIMEOUT_MS);
  try {
    await once(socket, "connect", { signal });
    return "";
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code ?? "EIO";
  } finally {
    clearTimeout(timer);
  }
}

async function forward(call: DialCall, socket: Socket): Promise<void> {
  const closed = new Promise((resolve) => socket.once("close", resolve));
  let failure: NodeJS.ErrnoException | undefined;
  socket.on("error", (error) => (failure = error));
  socket.setTimeout(IDLE_MS, () => socket.destroy(systemError("ETIMEDOUT")));
  socket.on("data", (data: Buffer) => {
    if (call.write({ data, end: false })) return;
    socket.pause();
    call.once("drain", () => socket.resume());
  });
  socket.once("end", () => call.write({ data: EMPTY, end: true }));
  call.on("data", ({ data }: DialRequest) => {
    if (socket.destroyed || socket.write(data)) return;
    call.pause();
    socket.once("drain", () => call.resume());
  });
  call.once("end", () => socket.end());
  call.resume();
  await closed;
  if (failure === undefined) call.end();
  else call.emit("error", { code: status.ABORTED, details: failure.code ?? "EIO" } satisfies Partial<ServiceError>);
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

/** Throws BadRequest for addresses that only this machine can reach, and for ports that are closed to pods. */
function checkAddress({ address: text, port: number }: DialOpen): void {
  const address = parseIpv4(text);
  const port = parsePort(number);
  if (address === undefined || port === undefined) {
    throw new TriremeError("BadRequest", `"${text}:${number}" is not an IPv4 address with a port`);
  }
  const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses?.map((one) => one.address) ?? []);
  const problem = proxyProblem(address, port, (one) => own.includes(one));
  if (problem !== undefined) throw new TriremeError("BadRequest", problem);
}
