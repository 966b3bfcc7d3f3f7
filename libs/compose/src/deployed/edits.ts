/** Changes a converted project without its files, into the objects that the same change of the file would give. */
import {
  type Container,
  type EnvVar,
  type Ingress,
  type KubeObject,
  type Secret,
  type Service,
  UNRESTRICTED,
  envNameProblems,
  jsonEqual,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { TriremeError, parseJson } from "@trireme/base";
import {
  CONFIG_CHECKSUM,
  EDITED,
  HOST_VARIABLE,
  RESTARTS_WITH,
  VERSION_OF,
  backendServices,
  ingressSecrets,
  isMemberVariable,
  usesAcme,
} from "@trireme/contracts";
import { environmentSecret, variableOf } from "../convert/environment.ts";
import { ROUTE_DEFAULTS, TLS_ACME, ingressesOf, pathsOf, setHostVariables, tlsOf } from "../convert/ingress.ts";
import { portName, tcp } from "../convert/ports.ts";
import { HOST } from "../convert/proxies/route.ts";
import { SECRET_VARIABLE, referencesOf, replaceMarkers, withSecretVersions } from "../convert/stored-secrets.ts";
import { MARKER, type StoredSecret, markerOf } from "../load/stored-secrets.ts";
import { checksum, dnsLabel, sortedByKey } from "../names.ts";
import { isVersion, ownerOf } from "./members.ts";
import type { ProjectVersion } from "./revisions.ts";

export const editsOf = ({ metadata }: KubeObject): string[] => metadata.annotations?.[EDITED]?.split(",") ?? [];

/** The default port is the first that the service is known to serve. */
interface Backend {
  readonly service: string;
  readonly port?: number | undefined;
}

export type Edit =
  /** Without a value, removes the variable. `${NAME}` in it is a stored secret, and `$${NAME}` that text. */
  | { readonly type: "variable"; readonly service: string; readonly name: string; readonly value?: string }
  /** Without a backend, removes the host. */
  | { readonly type: "host"; readonly host: string; readonly backend?: Backend }
  /** Gives the users of a stored secret its present value. */
  | { readonly type: "secret"; readonly name: string };

/** The settings of a service that an edit can change. */
export interface ServiceSettings {
  readonly name: string;
  /** Values are in the notation of an {@link Edit}. Those that are kept in the service's Secret are left out. */
  readonly variables: readonly { readonly name: string; readonly value: string | undefined }[];
  readonly hosts: readonly string[];
  /** The TCP ports that it is known to serve. */
  readonly ports: readonly number[];
  /** The keys of the stored secrets that its pods use. */
  readonly secrets: readonly string[];
  readonly edits: readonly string[];
}

export function settingsOf(objects: readonly KubeObject[], storedNames: readonly string[] = []): ServiceSettings[] {
  const paths = ingressesOf(objects).flatMap(pathsOf);
  const own = objects.flatMap((object) =>
    object.kind === "Secret" && !isVersion({ object }) ? object.metadata.name : [],
  );
  return objects.flatMap((workload) =>
    (podSpecOf(workload)?.containers ?? []).map(({ name, env = [], ports = [] }) => {
      const routes = paths.filter((one) => one.name === name);
      const ofProxy = ingressesOf(objects)
        .filter((one) => backendServices(one).includes(name))
        .flatMap(ingressSecrets);
      const listed = ports.flatMap(({ containerPort, protocol = "TCP" }) => (protocol === "TCP" ? containerPort : []));
      return {
        name,
        variables: env.filter((one) => !isHelper(one)).map((one) => ({ name: one.name, value: textOf(one, own) })),
        hosts: [...new Set(routes.flatMap(({ host }) => host ?? []))],
        ports: [...new Set([...routes.flatMap(({ port }) => port?.number ?? []), ...listed])],
        secrets: [
          ...referencesOf(podSpecOf(workload)!).flatMap((one) => (own.includes(one.name) ? [] : one.key)),
          ...storedNames.filter((one) => ofProxy.includes(dnsLabel(one))),
        ],
        edits: editsOf(workload),
      };
    }),
  );
}

const isHelper = ({ name }: EnvVar): boolean =>
  name.startsWith(SECRET_VARIABLE) || name === HOST_VARIABLE || isMemberVariable({ name });

function textOf({ value = "", valueFrom }: EnvVar, ownSecrets: readonly string[]): string | undefined {
  const { name = "", key } = valueFrom?.secretKeyRef ?? {};
  if (valueFrom !== undefined) return key === undefined || ownSecrets.includes(name) ? undefined : `\${${key}}`;
  return value
    .replaceAll(new RegExp(String.raw`\$\$|\$\(${SECRET_VARIABLE}(\w+)\)`, "g"), (_, one?: string) =>
      one ? markerOf(one) : "$",
    )
    .replaceAll(/\$\{\w+\}/g, "$$$&")
    .replaceAll(MARKER, "$${$1}");
}

function reject(message: string, fix?: string): never {
  throw new TriremeError("Invalid", message, { fix });
}

/** Returns the objects after an edit. `secrets` are those of the namespace. Throws Invalid. */
export function withEdit(
  { objects: original, checksumKey = "" }: Pick<ProjectVersion, "objects" | "checksumKey">,
  edit: Edit,
  secrets: readonly StoredSecret[],
): KubeObject[] {
  const objects = structuredClone([...original]);
  const references = () => objects.flatMap((one) => podSpecOf(one) ?? []).flatMap(referencesOf);
  const stemOf = (name: string) => find(objects, "Secret", name)?.metadata.annotations?.[VERSION_OF];
  const before = references().map(({ name }) => name);
  if (edit.type === "variable") editVariable(objects, edit, secrets);
  else if (edit.type === "secret") {
    const name = dnsLabel(edit.name);
    for (const one of references()) if (stemOf(one.name) === name && one.key === edit.name) one.set(name, one.key);
  } else if (edit.backend === undefined) removeHost(objects, edit.host);
  else addHost(objects, edit.host, edit.backend);
  if (edit.type === "host") setHostVariables(objects);
  const stored = secrets.filter(({ name }) => edit.type !== "host" && !find(objects, "Secret", name));
  const edited = withSecretVersions(objects, stored, checksumKey);
  const unused = before.filter((name) => !references().some((one) => one.name === name));
  return edited.filter(({ kind, metadata }) => kind !== "Secret" || !unused.includes(metadata.name));
}

/** Returns the workload and the container of a service, and records the edit of one of its keys. */
function markEdited(objects: readonly KubeObject[], service: string, key: string): [KubeObject, Container] {
  for (const workload of objects) {
    const container = podSpecOf(workload)?.containers.find(({ name }) => name === service);
    if (container === undefined) continue;
    const keys = [...new Set([...editsOf(workload), key])];
    workload.metadata.annotations = { ...workload.metadata.annotations, [EDITED]: keys.join(",") };
    return [workload, container];
  }
  return reject(`the project has no service ${service}`);
}

const find = <T extends KubeObject>(objects: readonly KubeObject[], kind: string, name: string) =>
  objects.find((one) => one.kind === kind && one.metadata.name === name) as T | undefined;

/** Puts an object in the place of its namesake, or before the first of `successors`. Without `content`, removes it. */
function put(objects: KubeObject[], head: KubeObject, content: object | undefined, successor?: KubeObject): void {
  const old = find(objects, head.kind!, head.metadata.name);
  const index = (old ?? successor) ? objects.indexOf((old ?? successor)!) : objects.length;
  objects.splice(
    index,
    old ? 1 : 0,
    ...(content ? [parseJson(JSON.stringify({ ...head, ...content })) as KubeObject] : []),
  );
}

function editVariable(
  objects: KubeObject[],
  edit: Edit & { type: "variable" },
  secrets: readonly StoredSecret[],
): void {
  const { service, name, value } = edit;
  if (!/^[\w.-]+$/.test(name) || envNameProblems(name).length > 0 || isHelper({ name }))
    reject(`${JSON.stringify(name)} is not a valid name for a variable`, 'use letters, digits and "_"');
  const [workload, container] = markEdited(objects, service, `environment ${name}`);
  const { [name]: old, ...data } = find<Secret>(objects, "Secret", environmentSecret(service))?.data ?? {};
  const added = {
    name: service,
    env: value === undefined ? [] : [variableOf(service, name, marked(value, secrets), data)],
  };
  replaceMarkers(added);
  const kept = (container.env ?? []).filter(
    (one) => one.name !== name && !added.env.some((it) => it.name === one.name),
  );
  const all = [...kept, ...added.env];
  // A variable can refer only to earlier ones.
  const sorted = sortedByKey(all.filter((one) => !isHelper(one)).map((one) => [one.name, one])).map(([, one]) => one);
  const { first = [], last = [] } = Object.groupBy(all.filter(isHelper), (one) =>
    isMemberVariable(one) ? "last" : "first",
  );
  const env = [...first, ...sorted, ...last];
  if (old === data[name] && jsonEqual(env, container.env ?? [])) reject(`${name} is unchanged`);
  container.env = env;
  if (env.length === 0) delete container.env;

  const { namespace = "", labels = {} } = workload.metadata;
  const head = { apiVersion: "v1", kind: "Secret", metadata: { name: environmentSecret(service), namespace, labels } };
  put(objects, head, Object.keys(data).length > 0 ? { data } : undefined, objects.find(podSpecOf));
  // The loop also visits the dependents that it adds.
  const restarted = new Set([workload]);
  for (const one of restarted) {
    if (one !== workload || old !== data[name]) restart(one, name);
    for (const other of objects)
      if (other.metadata.annotations?.[RESTARTS_WITH]?.split(",").includes(one.metadata.name)) restarted.add(other);
  }
}

function marked(value: string, secrets: readonly StoredSecret[]): string {
  return value.replaceAll(/\$(\$?)\{(\w+)\}/g, (text, escape: string, name: string) => {
    if (escape) return text.slice(1);
    if (secrets.some(({ data = {} }) => Object.hasOwn(data, name))) return markerOf(name);
    return reject(`the project has no secret ${name}; add it first, or write $${text} for this text`);
  });
}

/** The files that the checksum covers are not at hand, so the new one derives from the old one, and from no value. */
function restart(workload: KubeObject, reason: string): void {
  const template = podTemplateOf(workload)!;
  const { annotations } = template.metadata ?? {};
  const sum = checksum([annotations?.[CONFIG_CHECKSUM], reason]);
  template.metadata = { ...template.metadata, annotations: { ...annotations, [CONFIG_CHECKSUM]: sum } };
}

function addHost(objects: KubeObject[], host: string, { service, port: given }: Backend): void {
  const port = given ?? settingsOf(objects).find(({ name }) => name === service)?.ports[0];
  if (port === undefined) reject(`the port of ${service} is unknown; enter it`);
  if (!HOST.test(host)) reject(`${JSON.stringify(host)} is not a host name such as shop.example.com`);
  const taken = ingressesOf(objects)
    .flatMap(pathsOf)
    .find((one) => one.host === host);
  if (taken !== undefined) reject(`${host} already leads to ${taken.name}`);
  const backend = { service: { name: service, port: { number: port } } };
  editRules(
    objects,
    service,
    (rules) => [...rules, { host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
    host,
  );
  const { spec } = find<Service>(objects, "Service", service) ?? reject(`${service} has no Service`);
  if (!spec.ports?.some((one) => one.port === port && one.protocol !== "UDP"))
    spec.ports = [{ name: portName(tcp(port)), ...tcp(port) }, ...(spec.ports ?? [])];
}

function removeHost(objects: KubeObject[], host: string): void {
  const paths = ingressesOf(objects).flatMap(pathsOf);
  const services = new Set(paths.flatMap((one) => (one.host === host && one.name) || []));
  if (services.size === 0) reject(`the project has no host ${host}`);
  for (const service of services) editRules(objects, service, (rules) => rules.filter((one) => one.host !== host));
}

type Rules = NonNullable<NonNullable<Ingress["spec"]>["rules"]>;

/** Rewrites the Ingress of a service. The host `added` gets a certificate. */
function editRules(objects: KubeObject[], service: string, change: (rules: Rules) => Rules, added?: string): void {
  const [workload] = markEdited(objects, service, "hosts");
  const all = ingressesOf(objects);
  const own = all.filter((one) => ownerOf(one) === ownerOf(workload));
  // A new host would bypass a password or a list of addresses.
  const plain = [TLS_ACME, UNRESTRICTED, ...Object.keys(ROUTE_DEFAULTS)];
  if (own.some(({ metadata }) => Object.keys(metadata.annotations ?? {}).some((key) => !plain.includes(key))))
    reject(`the routes of ${service} have settings of a reverse proxy; change them in the compose file`);
  if (own.some((one) => !usesAcme(one) && ingressSecrets(one).length > 0))
    reject(`${service} has its own certificate; change its hosts in the compose file`);
  const { rules: before = [], tls = [] } = find<Ingress>(objects, "Ingress", service)?.spec ?? {};
  const rules = change(before);
  const secured = (isCertified: boolean): string[] =>
    tls
      .flatMap(({ hosts = [], secretName }) => (Boolean(secretName) === isCertified ? hosts : []))
      .filter((host) => rules.some((one) => one.host === host));
  const hosts = [...secured(true), ...(added ? [added] : [])];
  const { namespace = "", labels = {} } = workload.metadata;
  const metadata = {
    name: service,
    namespace,
    labels,
    annotations: { ...(hosts.length > 0 && { [TLS_ACME]: "true" }), ...ROUTE_DEFAULTS },
  };
  const spec = { ingressClassName: all[0]?.spec?.ingressClassName, tls: tlsOf(hosts, secured(false)), rules };
  put(
    objects,
    { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata },
    rules.length > 0 ? { spec } : undefined,
  );
}
