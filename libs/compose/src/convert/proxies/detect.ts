/** Finds the services that need the Docker socket for a job that the cluster does, and leaves them out of a project. */
import { ownValue } from "@trireme/base";
import { baseName } from "../../files.ts";
import type { Project } from "../../load/load.ts";
import type { Value } from "../../value.ts";
import type { Context } from "../context.ts";
import type { Note } from "../report.ts";
import { failUnknown } from "./known.ts";
import { labelsOf, staticSettings } from "./traefik-settings.ts";

/** Why the services other than reverse proxies are left out. */
const REPLACED = {
  helper: "it only serves another service that needs the Docker socket",
  watchtower: "it needs the Docker socket; `tri pull` and `tri up` update the images",
  autoheal: "it needs the Docker socket; the cluster restarts the unhealthy services that it would watch",
};
export const REPLACED_PROXY =
  "it needs the Docker socket; the cluster's ingress proxy serves its routes on ports 80 and 443";

type Kind = "traefik" | "nginx-proxy" | "caddy" | keyof typeof REPLACED;

const IMAGES: Partial<Record<Kind, string>> = {
  traefik: "traefik",
  "nginx-proxy": "nginxproxy/nginx-proxy",
  caddy: "lucaslorentz/caddy-docker-proxy",
};
const ANY_ADDRESS = /^(?:0\.0\.0\.0|::|)$/;

export interface Proxy {
  readonly key: string;
  readonly kind: Kind;
  readonly source: Value;
  /** The container's ports that clients can reach. Undefined if the file does not list them. */
  readonly ports: ReadonlySet<number> | undefined;
  readonly note: Note;
}

const programOf = (source: Value): string => baseName(source.get("image")?.text ?? "").replace(/[:@].*/, "");
export const textOf = (value: Value | undefined): string =>
  value ? [value.text, ...[...value.items, ...value.fields.values()].map(textOf)].join(" ") : "";
const socketOf = (source: Value): string | undefined =>
  source
    .list("volumes")
    .find((mount) => /(?:docker|podman)\.sock$/.test(mount.get("source")?.text ?? ""))
    ?.get("target")?.text;
const namesOf = (key: string, source: Value): string[] => [key, source.get("container_name")?.text ?? key];
const wordsOf = (text: string): string[] => text.split(/[^\w.-]+/);
const isSocketProxy = (source: Value | undefined): boolean =>
  source !== undefined && programOf(source).endsWith("socket-proxy");

function kindOf(project: Project, source: Value): Kind | undefined {
  const program = programOf(source);
  const socket = socketOf(source);
  const has = (variable: string): boolean => source.get("environment")?.fields.has(variable) ?? false;
  const awaitsSocket = source.entries("depends_on").some(([key]) => isSocketProxy(project.services.get(key)));
  const hasDocker = socket !== undefined || awaitsSocket || has("DOCKER_HOST") || source.isTrue("use_api_socket");
  if (
    program === "traefik" ||
    /--providers\.(?:docker|swarm)/.test(textOf(source.get("command"))) ||
    (hasDocker && /traefik\/?$/.test(source.get("build.context")?.text ?? ""))
  ) {
    const providers = staticSettings(project, source).below("providers");
    return providers.has("docker") || providers.has("swarm") || (hasDocker && providers.names.length === 0)
      ? "traefik"
      : undefined;
  }
  if (
    program === "caddy-docker-proxy" ||
    (hasDocker && (has("CADDY_INGRESS_NETWORKS") || wordsOf(textOf(source.get("command"))).includes("docker-proxy")))
  )
    return "caddy";
  if (!hasDocker) return undefined;
  if (program === "watchtower" || program === "autoheal")
    return source.isTrue("x-trireme.host_access") ? undefined : program;
  if (/^(?:acme-companion|(?:docker-)?letsencrypt-nginx-proxy-companion)$/.test(program)) return "helper";
  if (program === "docker-gen") return /nginx/.test(textOf(source)) ? "helper" : undefined;
  // An image that is built from nginx-proxy may have any name.
  const servesWeb = source.list("ports").some((port) => /^(?:80|443)$/.test(port.get("target")?.text ?? ""));
  return program === "nginx-proxy" || (socket === "/tmp/docker.sock" && servesWeb) ? "nginx-proxy" : undefined;
}

/** Returns the services to leave out, by key. */
export function findProxies(project: Project): Map<string, Kind> {
  const found = new Map<string, Kind>();
  const all = [...project.services];
  for (const [key, source] of all) {
    const kind = kindOf(project, source);
    if (kind !== undefined) found.set(key, kind);
  }
  // docker-gen writes the configuration of a plain nginx.
  const generators = all.filter(([key, source]) => found.has(key) && programOf(source) === "docker-gen");
  const notified = generators.flatMap(
    ([, source]) => /-notify-(?:sighup|container)[ =]+(\S+)/.exec(textOf(source))?.[1] ?? [],
  );
  for (const [key, source] of generators.length > 0 ? all : []) {
    const isLabelled = labelsOf(source).some(([name]) => /^com\.github\..*\.nginx(?:_proxy)?$/.test(name));
    if (isLabelled || namesOf(key, source).some((name) => notified.includes(name))) found.set(key, "nginx-proxy");
  }
  for (const [key, source] of all) {
    if (!isSocketProxy(source) || ![...found.values()].some((kind) => kind !== "helper")) continue;
    const uses = ([other, value]: [string, Value]): boolean =>
      other !== key &&
      !found.has(other) &&
      (value.get("depends_on")?.fields.has(key) ||
        namesOf(key, source).some((name) =>
          wordsOf(textOf(value.get("environment")) + textOf(value.get("command"))).includes(name),
        ));
    if (!all.some(uses)) found.set(key, "helper");
  }
  return found;
}

/** Returns the key `profiles` of a proxy that the file has, but that is not active. */
export function inactiveProxy(project: Project, kind: Kind): Value | undefined {
  const inactive = project.root.entries("services").filter(([key]) => !project.services.has(key));
  return inactive.find(([, source]) => kindOf(project, source) === kind)?.[1].get("profiles");
}

/** Returns why each service is left out, by key. */
export function leftOutServices(project: Project): Map<string, string> {
  return new Map([...findProxies(project)].map(([key, kind]) => [key, ownValue(REPLACED, kind) ?? REPLACED_PROXY]));
}

/** Whether an autoheal among the services that are left out would restart a service when it is unhealthy. */
export function isHealed({ services }: Project, kinds: ReadonlyMap<string, Kind>, source: Value): boolean {
  return [...kinds].some(([key, kind]) => {
    const label = services.get(key)!.given("environment.AUTOHEAL_CONTAINER_LABEL")?.text ?? "autoheal";
    return kind === "autoheal" && (label === "all" || source.get("labels")?.fields.get(label)?.text === "true");
  });
}

/** Returns the project without the given services and the references to them. */
export function withoutServices(project: Project, keys: ReadonlyMap<string, unknown>): Project {
  if (keys.size === 0) return project;
  const isKept = (key: string): boolean => !keys.has(key.split(":")[0]!);
  const services = [...project.services]
    .filter(([key]) => isKept(key))
    .map(([key, source]): [string, Value] => {
      const mode = source.get("network_mode");
      if (mode && !isKept(mode.text.replace(/^service:/, "")) && mode.text.startsWith("service:"))
        mode.fail("the ingress proxy replaces this service, so its network cannot be shared", "remove this key");
      const fields = [...source.fields].map(([name, value]): [string, Value] => {
        if (name === "depends_on")
          return [name, value.with(new Map([...value.fields].filter(([other]) => isKept(other))))];
        return [
          name,
          name === "links" || name === "volumes_from"
            ? value.with(value.items.filter(({ text }) => isKept(text)))
            : value,
        ];
      });
      return [key, source.with(new Map(fields))];
    });
  return { ...project, services: new Map(services) };
}

/** Reports the services that are left out, and returns the proxies. Fails if private routes would become public. */
export function leaveOut(context: Context, project: Project, kinds: ReadonlyMap<string, Kind>): Proxy[] {
  return [...kinds].flatMap(([key, kind]) => {
    const source = project.services.get(key)!;
    const note = context.report.noteFor(`services.${key}`, source);
    const reason = ownValue(REPLACED, kind);
    note(source.get("image") ? "image" : "build", "adapted", `left out: ${reason ?? REPLACED_PROXY}`);
    const template = source.list("volumes").find((mount) => mount.get("target")?.text.includes("docker-gen/templates"));
    if (template) failUnknown(template, "this template");
    if (reason !== undefined) return [];
    const [first] = [...kinds].find(([, other]) => other === kind)!;
    if (first !== key)
      source.fail(`${first} is such a proxy too, and the cluster has one ingress proxy`, "merge the two");
    checkImage(source, kind);
    return { key, kind, source, ports: publicPorts(context, source, kind, note), note };
  });
}

/** Fails if the proxy may have files that the project lacks. */
function checkImage(source: Value, kind: Kind): void {
  const fix = `use the image ${IMAGES[kind]}, and mount its settings from the project's folder`;
  const isOfficial = /^(?:traefik|nginx|nginx-proxy|caddy-docker-proxy)$/.test(programOf(source));
  const own = source.get("build") ?? (isOfficial ? undefined : source.get("image"));
  own?.fail("this image may have settings that restrict access, and they cannot be read", fix);
  source
    .list("volumes_from")[0]
    ?.fail("these volumes may have settings that restrict access", "list the proxy's own mounts in volumes");
}

function publicPorts({ project, target }: Context, source: Value, kind: Kind, note: Note): Set<number> | undefined {
  const message =
    "the routes of this proxy would become public, because hosts are served on all addresses of the nodes";
  const advice = "and give the routes that are not public a password or an allow list";
  const mode = source.get("network_mode");
  if (mode?.text.includes(":")) mode.fail(message, `remove this key, ${advice}`);
  if (mode?.text === "host") return undefined;
  const all = source.list("ports").filter((port) => port.get("protocol")?.text !== "udp");
  const targetOf = (port: Value): number => Number(port.get("target")?.text);
  // Only this machine can reach a local cluster.
  const open = all.filter((port) => target === "local" || ANY_ADDRESS.test(port.get("host_ip")?.text ?? ""));
  if (target !== "local") {
    // The other ports of Traefik, such as that of its dashboard, are checked with the routers of their entry points.
    const mayServe = (port: Value): boolean =>
      kind !== "traefik" || open.length === 0 || [80, 443].includes(targetOf(port));
    all
      .find((port) => mayServe(port) && !open.map(targetOf).includes(targetOf(port)))
      ?.fail(message, `remove the address from the port, ${advice}`);
    if (all.length === 0) source.fail(`it publishes no port, so ${message}`, `publish ports 80 and 443, ${advice}`);
    closingOption(project, source)?.fail(message, `remove this key, ${advice}`);
  }
  if (all.length === 0) return undefined;
  const moved = [...new Set(open.flatMap((port) => port.given("published")?.text ?? []))].filter(
    (port) => port !== "80" && port !== "443",
  );
  if (moved.length > 0)
    note(
      "ports",
      "adapted",
      `nothing listens on ${moved.join(", ")}; HTTP routes are on port 80, and HTTPS routes on 443`,
    );
  return new Set(open.map(targetOf));
}

/** Returns the option of a network that keeps the published ports of a service from being public. */
function closingOption({ root }: Project, source: Value): Value | undefined {
  const names = source.entries("networks").map(([name]) => name);
  const networks = (names.length > 0 ? names : ["default"]).map((name) => root.get("networks")?.fields.get(name));
  if (networks.every((network) => network?.isTrue("internal"))) return networks[0]!.get("internal");
  return networks
    .map((network) => network?.get("driver_opts")?.fields.get("com.docker.network.bridge.host_binding_ipv4"))
    .find((address) => address !== undefined && !ANY_ADDRESS.test(address.text));
}
