/** Readiness comes from the file's healthcheck, else from the image's, else from the ports that clients connect to. */
import { HEALTH_PROBE, type Probe, canonicalHost } from "@trireme/api";
import { PROBE_PORTS, SERVE_UNREADY, START_SECONDS, parseSiteCheck } from "@trireme/contracts";
import { MAX_PORTS } from "../load/short-syntax.ts";
import { type Context, type Service, assign } from "./context.ts";
import { awaitedConditions } from "./dependencies.ts";
import type { Port } from "./ports.ts";

/** Docker's defaults. */
const HEALTH = { interval: 30, timeout: 30, start_interval: 5, start_period: 0, retries: 3 };

/** A failure threshold that is not reached in practice. */
const UNLIMITED = 1_000_000;

/**
 * Converts `healthcheck`. As in Docker, each field that the file omits comes from the image. `isHealed` is the default
 * of `x-trireme.restart_unhealthy`.
 */
export function convertHealthcheck(context: Context, service: Service, isHealed: boolean): void {
  const { container, image, note, pod, source } = service;
  const check = source.get("healthcheck");
  const [first, ...rest] = check?.list("test") ?? [];
  const written = check?.isTrue("disable") ? "NONE" : first?.oneOf("CMD", "CMD-SHELL", "NONE");
  if (written === "NONE") return note("healthcheck", "honoured", "no check runs in the container");
  const isInherited = rest.length === 0;
  if (isInherited && check === undefined && !inheritsHealthcheck(context, service)) return;
  const inherited = image?.healthcheck;
  const [type, ...words] = isInherited ? (inherited?.test ?? []) : [written, ...rest.map(({ text }) => text)];
  if (words.length === 0) {
    if (check === undefined) return;
    if (image !== undefined) return note("healthcheck", "ignored", "the image has no HEALTHCHECK; add the key test");
    return note("healthcheck", "ignored", "only tri apply reads the HEALTHCHECK of an image; add the key test");
  }
  const seconds = (key: keyof typeof HEALTH, inheritedMs = 0): number =>
    check?.given(key)?.seconds() || Math.ceil(inheritedMs / 1000) || HEALTH[key];
  const probe = {
    exec: { command: type === "CMD" ? (words as string[]) : ["/bin/sh", "-c", ...(words as string[])] },
    periodSeconds: seconds("interval", inherited?.intervalMs),
    timeoutSeconds: seconds("timeout", inherited?.timeoutMs),
    failureThreshold: check?.given("retries")?.integer() || inherited?.retries || HEALTH.retries,
  };
  const startPeriod = seconds("start_period", inherited?.startPeriodMs);
  // Docker lets a container become healthy at any time, so a slow start must not cause a restart.
  const periodSeconds = Math.min(seconds("start_interval"), probe.periodSeconds);
  container.startupProbe = { ...probe, periodSeconds, failureThreshold: UNLIMITED };
  container.readinessProbe = probe;
  allowForStart(service, startPeriod + probe.periodSeconds * probe.failureThreshold);
  // Docker neither restarts an unhealthy container nor withholds its traffic.
  if (!(source.given("x-trireme.restart_unhealthy")?.boolean() ?? isHealed)) pod.annotations[SERVE_UNREADY] = "true";
  else container.livenessProbe = assign<Probe>({ ...probe }, { initialDelaySeconds: startPeriod || undefined });
}

export function convertSiteCheck({ note, pod, source }: Service, hasSite: boolean): void {
  const given = source.given("x-trireme.site_check");
  if (given === undefined) return;
  const text = given.text === "none" ? "false" : given.text.replace(/^[^\s/]+/, canonicalHost);
  if (parseSiteCheck(text) === undefined)
    given.invalid('any of a host, a path and a status, such as "example.com/login 401", or none');
  if (hasSite) pod.annotations[HEALTH_PROBE] = text;
  else note("x-trireme.site_check", "ignored", "the service has no known port; add it to expose");
}

/** A worker that runs another command in a server's image would never pass that server's check. */
function inheritsHealthcheck(context: Context, service: Service): boolean {
  const { source } = service;
  if (source.get("command") === undefined && source.get("entrypoint") === undefined) return true;
  const listens = ["ports", "expose", "x-trireme.host"].some((key) => source.oneOrMore(key).length > 0);
  return listens || awaitedConditions(context, service).has("healthy");
}

export function allowForStart({ pod }: Service, seconds: number): void {
  if (seconds > Number(pod.annotations[START_SECONDS] ?? 0)) pod.annotations[START_SECONDS] = String(seconds);
}

/**
 * Makes a container without a healthcheck ready once one of `ports` is open; the others may be debug ports that never
 * open. It is a startup probe, because servers log, and some penalize, connections that send nothing.
 */
export function probePorts({ isPortable }: Context, service: Service, ports: readonly Port[]): void {
  const { container, note, pod, source } = service;
  const chosen = source.given("x-trireme.ready_port");
  if (container.startupProbe !== undefined) {
    if (chosen) note("x-trireme.ready_port", "ignored", "the healthcheck decides");
    return;
  }
  if (chosen?.text === "none") return void delete container.readinessProbe;
  // Docker ignores the ports of a container in the host's network.
  const open = new Set(
    (pod.spec.hostNetwork ? [] : ports).flatMap(({ port, protocol }) => (protocol === "TCP" ? port : [])),
  );
  const candidates = chosen ? [chosen.integer(1, 65_535)] : [...open].slice(0, MAX_PORTS);
  const [port] = candidates;
  // Other clusters would probe only the first port.
  if (port === undefined || (isPortable && candidates.length > 1)) return;
  delete container.readinessProbe;
  container.startupProbe = { tcpSocket: { port }, periodSeconds: HEALTH.start_interval, failureThreshold: UNLIMITED };
  if (candidates.length > 1) pod.annotations[PROBE_PORTS + container.name] = candidates.join(",");
  pod.annotations[SERVE_UNREADY] = "true";
  allowForStart(service, source.given("healthcheck.start_period")?.seconds() ?? 0);
}
