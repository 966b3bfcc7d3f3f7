import type { PodSpec } from "@trireme/api";
import {
  ALIAS_OF,
  ALL_PORTS,
  DNS_ALIASES,
  HOST_GATEWAY,
  HTTP_PORT,
  POD_ADDRESSES,
  POD_FQDN,
  POD_HOSTNAME,
} from "@trireme/contracts";
import { MAX_PORTS } from "../load/short-syntax.ts";
import { dnsLabel, serviceName } from "../names.ts";
import type { Value } from "../value.ts";
import { type Context, type Service, assign, hasHostAccess } from "./context.ts";
import { edgesOf } from "./dependencies.ts";
import { hostNamesOf } from "./host-names.ts";
import { networkAnnotation } from "./networks.ts";
import { type Port, containerPorts, declaredPorts, distinctPorts, portName, targetOf, tcp } from "./ports.ts";
import { balancingOf, httpPortOf, notePublished, scalingAnnotations } from "./proxies/balancing.ts";

/** A Service with a cluster IP must list a port, even if it forwards all ports. */
const PLACEHOLDER = tcp(80);

const tcpNumbers = (ports: readonly Port[]): number[] =>
  ports.flatMap(({ port, protocol }) => (protocol === "TCP" ? port : []));

/** Adds one Service for each name of a service. `routed` are the ports that its Ingress uses. */
export function addServices(context: Context, service: Service, routed: readonly Port[]): void {
  const { container, note, pod, source } = service;
  const names = hostNamesOf(context, service);
  const resolvesToPods =
    source.given("deploy.endpoint_mode")?.oneOf("vip", "dnsrr") === "dnsrr" || pod.spec.hostNetwork === true;
  const httpPort = httpPortOf(context, service, tcpNumbers(declaredPorts(source)), resolvesToPods);
  const http = httpPort === undefined ? [] : [tcp(httpPort)];
  if (tcpNumbers(source.list("ports").map(targetOf)).some((port) => port === httpPort)) notePublished(service);
  const declared = distinctPorts([...routed, ...http, ...containerPorts(source)]);
  assign(container, {
    ports: containerPorts(source)
      .slice(0, MAX_PORTS)
      .map(({ port, protocol }) => ({ containerPort: port, protocol })),
  });
  // A release checks the listed ports.
  const ports = context.isPortable
    ? distinctPorts([...declared, ...mentionedPorts(context, names)])
    : distinctPorts([...http, ...knownPorts(context, service)]);
  // Prefer a cluster IP, because proxies such as nginx resolve a name only once. On other clusters, a cluster IP
  // forwards only the listed ports.
  const isHeadless = resolvesToPods || (context.isPortable && (declared.length === 0 || ports.length > MAX_PORTS));
  // Without any sign of a port, a service is neither such a proxy nor updated without downtime.
  const balancing = balancingOf(service);
  if (isHeadless && balancing.key)
    note(balancing.key, "ignored", "its name resolves to its pods, so clients choose one");
  const isPortless =
    balancing.key === undefined &&
    pod.standbys === undefined &&
    declared.length === 0 &&
    service.image?.ports.length === 0 &&
    !source.get("x-trireme.ready_port") &&
    !/nginx|openresty|proxy/.test(`${service.key} ${source.get("image")?.text}`);
  const hasPodAddresses = (isPortless || isHeadless) && !context.isPortable && !pod.spec.hostNetwork;
  const checksItself = wordsIn(source.get("healthcheck.test")).some((word) => names.has(word.split(":")[0]!));
  const listed = ports.length === 0 && !isHeadless ? [PLACEHOLDER] : ports.slice(0, MAX_PORTS);
  const spec = {
    clusterIP: isHeadless ? "None" : undefined,
    publishNotReadyAddresses: isHeadless || (context.isPortable && checksItself) || undefined,
    ...balancing.spec,
    selector: context.trafficSelector(pod),
    ports: listed.length === 0 ? undefined : listed.map((port) => ({ name: portName(port), ...port })),
  };
  for (const [name, spellings] of Map.groupBy(names, ([host]) => serviceName(host))) {
    const holder = name === service.name ? service : holderOf(context, name);
    const invalid = spellings.filter(([host]) => host !== name);
    if (holder !== service) {
      for (const [host, key] of spellings) note(key, "ignored", `the name ${host} resolves only to ${holder.key}`);
      continue;
    }
    for (const [host, key] of invalid) {
      note(
        key,
        "routine",
        `the Service is named ${name}; ${host} ${context.isPortable ? "resolves only on Trireme" : "also resolves"}`,
      );
    }
    const annotations = {
      ...networkAnnotation(context, service),
      ...balancing.annotations,
      ...scalingAnnotations(context, service),
      ...(httpPort !== undefined && { [HTTP_PORT]: String(httpPort) }),
      ...(httpPort !== undefined && name !== service.name && { [ALIAS_OF]: service.name }),
      ...(!isHeadless && { [ALL_PORTS]: "true" }),
      ...(hasPodAddresses && { [POD_ADDRESSES]: String(isPortless) }),
      ...(invalid.length > 0 && { [DNS_ALIASES]: invalid.map(([host]) => host).join(",") }),
    };
    context.add("Service", name, service, { annotations, spec });
  }
}

/** Returns the service that a host name resolves to: the one with that name, or else the first with that alias. */
function holderOf(context: Context, name: string): Service {
  const all = [...context.services.values()];
  const hasAlias = (one: Service): boolean =>
    [...hostNamesOf(context, one).keys()].some((host) => serviceName(host) === name);
  return all.find((one) => one.name === name) ?? all.find(hasAlias)!;
}

/** Returns the words in a value and its children that look like `host` or `host:port`. */
function wordsIn(value: Value | undefined): string[] {
  if (value === undefined) return [];
  const own = value.text.toLowerCase().match(/[\w.-]+(?::\d+\b)?/g) ?? [];
  return [...own, ...[...value.items, ...value.fields.values()].flatMap(wordsIn)];
}

/**
 * Returns the ports that the project's settings pair with these host names: `db:5432`, or `DB_HOST=db` with
 * `DB_PORT=5432`.
 */
function mentionedPorts({ project }: Context, names: ReadonlyMap<string, string>): Port[] {
  const addresses = [...project.services.values()].flatMap((source) => {
    const variables = new Map(source.entries("environment"));
    const paired = [...variables].map(
      ([name, { text }]) => `${text}:${variables.get(name.replace(/HOST(?:NAME)?$/, "PORT"))?.text}`,
    );
    return [
      ...paired,
      ...["environment", "command", "entrypoint", "healthcheck"].flatMap((key) => wordsIn(source.get(key))),
    ];
  });
  return addresses.flatMap((address) => {
    const [, host = "", port] = /^([^:]+):([1-9]\d*)$/.exec(address) ?? [];
    return names.has(host) && Number(port) <= 65_535 ? tcp(Number(port)) : [];
  });
}

/** The forms in which a command or a healthcheck names a port of its own container. */
const OWN_PORT = /(?:0\.0\.0\.0:|127\.0\.0\.1:|localhost:|\[::\]:|(?:^|[ =]):|--port[ =])([1-9]\d{1,4})\b/g;
/** A client names the port of its server. */
const OTHER_HOST = /(?:--host|-h)[ =](?!localhost)[a-z]/;
const PROXY = /nginx|openresty|caddy|httpd|traefik|proxy|cloudflared|tunnel|gateway|frontend/;

/** Returns the ports that a service declares, or else those on which it probably listens. */
export function knownPorts(context: Context, service: Service): Port[] {
  const { image, key, routed, source } = service;
  const declared = distinctPorts([...routed.map(tcp), ...containerPorts(source)]);
  if (declared.length > 0) return declared;
  const lines = ["entrypoint", "command", "healthcheck.test"].map((name) => lineOf(source.get(name)));
  const named = [
    ...lines
      .filter((line) => !OTHER_HOST.test(line))
      .join(" ")
      .matchAll(OWN_PORT),
  ].map(([, port]) => port);
  const chosen = source.given("x-trireme.ready_port")?.text;
  // A worker often runs another command in the image of a server.
  const hasOwnCommand = source.get("command") !== undefined || source.get("entrypoint") !== undefined;
  const inherited = !hasOwnCommand || isProxied(context, key) ? (image?.ports ?? []) : [];
  const own = [chosen, ...named].map(Number).filter((port) => port >= 1 && port <= 65_535);
  return distinctPorts([...own.map(tcp), ...mentionedPorts(context, hostNamesOf(context, service)), ...inherited]);
}

const lineOf = (value: Value | undefined): string => [value, ...(value?.items ?? [])].map((one) => one?.text).join(" ");

/** Whether the service is a reverse proxy, or one of the project depends on it. */
export function isProxied({ project }: Context, key: string): boolean {
  return [...project.services].some(
    ([name, source]) =>
      PROXY.test(`${name} ${source.get("image")?.text}`) &&
      (name === key || edgesOf(project, source).some((edge) => edge.key === key)),
  );
}

/** Converts the keys that configure the pod's own network and resolver. */
export function convertResolver(context: Context, service: Service): void {
  const { isPortable, target } = context;
  const { note, pod, source } = service;
  const mode = source.given("network_mode")?.text ?? "bridge";
  if (mode === "host") {
    if (hasHostAccess(service, "network_mode", "the host network")) {
      assign(pod.spec, { hostNetwork: true, dnsPolicy: "ClusterFirstWithHostNet" });
      const where = "its ports are at the address of its node, which `tri get pods -o wide` shows, not at localhost";
      if (target === "local") note("network_mode", "adapted", where);
    }
  } else if (!/^(?:bridge|default|none|service:.+)$/.test(mode)) {
    note("network_mode", "ignored", "only a service of this project can share its network: use service:NAME");
  }
  convertHostname(context, service);
  for (const item of source.list("extra_hosts")) {
    const [, host = "", ip = ""] =
      /^([^=:]+)[=:]\s*\[?(.+?)\]?$/.exec(item.text.toLowerCase()) ?? item.invalid("HOST=ADDRESS");
    if (ip === "host-gateway" && isPortable)
      note("extra_hosts", "ignored", `${host}: other clusters need the machine's address`, item);
    else if (ip === "host-gateway")
      pod.annotations[HOST_GATEWAY] = [pod.annotations[HOST_GATEWAY], host].filter(Boolean).join();
    else if (host.includes("_")) note("extra_hosts", "ignored", `${host} is not a valid host name`, item);
    else {
      const known = pod.spec.hostAliases?.find((alias) => alias.ip === ip);
      if (known) known.hostnames?.push(host);
      else (pod.spec.hostAliases ??= []).push({ ip, hostnames: [host] });
    }
  }
  const texts = (key: string): string[] => source.list(key).flatMap(({ text }) => text || []);
  const options = texts("dns_opt").map((text) => {
    const [name = "", value] = text.split(":");
    return value === undefined ? { name } : { name, value };
  });
  const config = {
    nameservers: texts("dns").slice(0, 3),
    searches: texts("dns_search").filter((one) => one !== "."),
    options,
  };
  assign(pod.spec, { dnsConfig: assign<NonNullable<PodSpec["dnsConfig"]>>({}, config) });
}

function convertHostname({ isPortable }: Context, { note, pod, source }: Service): void {
  const [hostname, domain] = ["hostname", "domainname"].map((key) => source.given(key)?.text);
  if (domain !== undefined && (hostname === undefined || isPortable))
    note("domainname", "ignored", isPortable ? "pods are in the cluster's domain" : "it needs the key hostname");
  if (hostname === undefined) return;
  pod.spec.hostname = dnsLabel(hostname.split(".")[0]!);
  const full = domain === undefined ? hostname : `${hostname}.${domain}`;
  if (full.includes(".") && !isPortable) pod.annotations[POD_FQDN] = full;
  // Programs such as RabbitMQ name their data after the first label, so the domain is added only if that is unchanged.
  if (!isPortable && hostname.startsWith(`${pod.spec.hostname}.`)) pod.annotations[POD_HOSTNAME] = hostname;
  else if (hostname !== pod.spec.hostname) note("hostname", "adapted", `the host name is ${pod.spec.hostname}`);
}
