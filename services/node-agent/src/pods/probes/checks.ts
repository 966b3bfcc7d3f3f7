import type { IncomingHttpHeaders } from "node:http";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { connect } from "node:net";
import type { Container, HTTPGetAction, Probe } from "@trireme/api";
import { KUBERNETES_MINOR, MAX_TIMEOUT_MS, TriremeError, errorFrom, hasCode } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { grpcCheck } from "./grpc-check.ts";
import type { CheckResult } from "../../model/lifecycle/probe-state.ts";

/** Resolves a named or numeric container port to its number. */
export function resolveContainerPort(port: number | string, container: Container): number {
  if (typeof port === "number") return port;
  const named = container.ports?.find((p) => p.name === port)?.containerPort ?? Number(port);
  if (!Number.isInteger(named)) {
    throw new TriremeError("Invalid", `container ${container.name} has no port named "${port}"`);
  }
  return named;
}

/** Returns the address of a probe or hook. Throws if the pod has lost its own, since Node would connect to loopback. */
export function hostOf(podIP: string, { host }: { readonly host?: string | undefined } = {}): string {
  if (!host && !podIP) throw new TriremeError("ServiceUnavailable", "the pod has no IP address");
  return host || podIP;
}

/** Number of characters of a redirect's body that are reported in an event. */
const MAX_REDIRECT_BODY = 512;

/** Status code and headers of an HTTP response. */
interface ResponseHead {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** The beginning of the body of a redirect that probes do not follow. Other bodies are not read. */
  readonly body: string;
}

/** Sends one HTTP request without following redirects or verifying certificates. Error messages match kubelet's. */
export function requestOnce(
  action: HTTPGetAction,
  host: string,
  port: number,
  timeoutMs: number,
  userAgent: string,
  signal?: AbortSignal,
): Promise<ResponseHead> {
  const secure = action.scheme === "HTTPS";
  const headers: Record<string, string> = { "user-agent": userAgent, accept: "*/*", connection: "close" };
  for (const header of action.httpHeaders ?? []) {
    const name = header.name.toLowerCase();
    // An empty value removes a default header.
    if (header.value === "" && (name === "accept" || name === "user-agent")) delete headers[name];
    else headers[name] = header.value;
  }
  const path = action.path?.startsWith("/") ? action.path : `/${action.path ?? ""}`;
  const url = `${secure ? "https" : "http"}://${atPort(host, port)}${path}`;
  return new Promise((resolve, reject) => {
    const options = { host, port, path, headers, signal, agent: false as const };
    const fail = (reason: string): void => {
      clearTimeout(timer);
      request.destroy();
      reject(new TriremeError("ServiceUnavailable", `Get "${url}": ${reason}`));
    };
    const request = secure ? httpsRequest({ ...options, rejectUnauthorized: false }) : httpRequest(options);
    let onTimeout = (): void => fail("context deadline exceeded (Client.Timeout exceeded while awaiting headers)");
    const timer = setTimeout(() => onTimeout(), timeoutMs);
    request.on("response", (response) => {
      const status = response.statusCode ?? 0;
      let body = "";
      const finish = (): void => {
        clearTimeout(timer);
        resolve({ status, headers: response.headers, body: body.slice(0, MAX_REDIRECT_BODY) });
        request.destroy();
      };
      response.on("error", finish);
      const isFollowed = redirected({ action, host, port }, response.headers.location) !== undefined;
      if (!isRedirect(status) || isFollowed) return finish();
      onTimeout = finish;
      response.setEncoding("utf8").on("end", finish);
      response.on("data", (text: string) => {
        body += text;
        if (body.length >= MAX_REDIRECT_BODY) finish();
      });
    });
    request.on("error", (error) => fail(dialError(error, host, port)));
    request.end();
  });
}

const isRedirect = (status: number): boolean => status >= 300 && status < 400;

/** Maximum number of redirects to the same host, as in kubelet. Any other redirect is a success with a warning. */
const MAX_REDIRECTS = 10;

/** Runs an HTTP probe. As in kubelet, 200 to 399 is a success. */
export async function httpCheck(
  action: HTTPGetAction,
  host: string,
  port: number,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<CheckResult> {
  const until = performance.now() + timeoutMs;
  let at = { action, host, port };
  for (let redirects = 0; ; redirects++) {
    const left = Math.max(1, until - performance.now());
    const userAgent = `kube-probe/1.${KUBERNETES_MINOR}`;
    const { status, headers, body } = await requestOnce(at.action, at.host, at.port, left, userAgent, signal);
    const next = isRedirect(status) ? redirected(at, headers.location) : undefined;
    if (next === undefined) {
      if (isRedirect(status))
        return { ok: true, message: "", warning: `Probe terminated redirects, Response body: ${body}` };
      const ok = status >= 200 && status < 300;
      return { ok, message: ok ? "" : `HTTP probe failed with statuscode: ${status}` };
    }
    if (redirects === MAX_REDIRECTS) return { ok: false, message: `stopped after ${MAX_REDIRECTS} redirects` };
    at = next;
  }
}

interface Target {
  readonly action: HTTPGetAction;
  readonly host: string;
  readonly port: number;
}

/** Returns a redirect's target if it is on the same host, and undefined otherwise. Pure. */
export function redirected({ action, host, port }: Target, location: string | undefined): Target | undefined {
  const scheme = action.scheme === "HTTPS" ? "https" : "http";
  const from = `${scheme}://${atPort(host, port)}${action.path?.startsWith("/") ? action.path : `/${action.path ?? ""}`}`;
  if (location === undefined || !URL.canParse(location, from)) return undefined;
  const to = new URL(location, from);
  if (to.hostname !== new URL(from).hostname || !/^https?:$/.test(to.protocol)) return undefined;
  const secure = to.protocol === "https:";
  const next = { ...action, scheme: secure ? "HTTPS" : "HTTP", path: `${to.pathname}${to.search}` } as HTTPGetAction;
  return { action: next, host, port: to.port === "" ? (secure ? 443 : 80) : Number(to.port) };
}

/** Runs a TCP probe. */
export function tcpCheck(host: string, port: number, timeoutMs: number): Promise<CheckResult> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const finish = (ok: boolean, message: string): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve({ ok, message });
    };
    const timer = setTimeout(() => finish(false, `dial tcp ${atPort(host, port)}: i/o timeout`), timeoutMs);
    socket.on("connect", () => finish(true, ""));
    socket.on("error", (error) => finish(false, dialError(error, host, port)));
  });
}

/** Runs a probe once. A TCP probe also passes if one of `ports` is open. */
export async function check(
  probe: Probe,
  where: {
    readonly cri: Cri;
    readonly container: Container;
    readonly containerId: string;
    readonly ip: string;
    readonly ports?: readonly number[];
    /** Closes an HTTP or gRPC connection, which would otherwise outlast the container by the timeout of its probe. */
    readonly signal?: AbortSignal;
  },
): Promise<CheckResult> {
  const timeoutSeconds = probe.timeoutSeconds ?? 1;
  const timeoutMs = Math.min(timeoutSeconds * 1000, MAX_TIMEOUT_MS);
  try {
    if (probe.httpGet !== undefined) {
      const port = resolveContainerPort(probe.httpGet.port, where.container);
      return await httpCheck(probe.httpGet, hostOf(where.ip, probe.httpGet), port, timeoutMs, where.signal);
    }
    if (probe.tcpSocket !== undefined) {
      const port = resolveContainerPort(probe.tcpSocket.port, where.container);
      const host = hostOf(where.ip, probe.tcpSocket);
      const ports = [...new Set([port, ...(where.ports ?? [])])];
      const results = await Promise.all(ports.map((one) => tcpCheck(host, one, timeoutMs)));
      return results.find(({ ok }) => ok) ?? results[0]!;
    }
    if (probe.grpc !== undefined) {
      return await grpcCheck(
        atPort(hostOf(where.ip), probe.grpc.port),
        probe.grpc.service ?? "",
        timeoutMs,
        where.signal,
      );
    }
    if (probe.exec !== undefined) {
      const result = await where.cri.execSync(where.containerId, probe.exec.command ?? [], timeoutSeconds);
      const output = Buffer.concat([result.stdout, result.stderr]).subarray(0, MAX_OUTPUT).toString("utf8");
      return { ok: result.exitCode === 0, message: output };
    }
    return { ok: false, message: "the probe has no handler" };
  } catch (error) {
    const isUnknown = probe.exec !== undefined && hasCode(error, "ServiceUnavailable");
    return { ok: false, message: errorFrom(error).message, ...(isUnknown && { isUnknown }) };
  }
}

/** Limit on the output of exec probes, as in kubelet. */
const MAX_OUTPUT = 10 * 1024;

function atPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

const DIAL: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
  ETIMEDOUT: "i/o timeout",
};

/** Returns the text of a connection error as Go formats it, since Kubernetes users search for that text. */
function dialError(error: Error, host: string, port: number): string {
  const code = (error as NodeJS.ErrnoException).code ?? "";
  if (code === "ECONNRESET") return "read: connection reset by peer";
  return DIAL[code] === undefined ? errorFrom(error).message : `dial tcp ${atPort(host, port)}: ${DIAL[code]}`;
}
