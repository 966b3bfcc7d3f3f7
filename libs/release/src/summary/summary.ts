/** Describes planned changes in the terms of a compose file. Pure. Never shows a variable's value or a secret. */
import {
  type ConfigMap,
  type Container,
  type CronJob,
  type Deployment,
  type EndpointSlice,
  type HorizontalPodAutoscaler,
  type Ingress,
  type Job,
  type KubeObject,
  MAX_CHANGES,
  MAX_CHANGE_LENGTH,
  type NetworkPolicy,
  type PersistentVolumeClaim,
  type PodSpec,
  type Service,
  jsonEqual,
  podTemplateOf,
  scheduleOf,
} from "@trireme/api";
import { type Interruption, describeNetworkChange, editsOf, interruptions, isVersion } from "@trireme/compose";
import {
  BACKUP_EXCLUDED,
  CONFIG_CHECKSUM,
  DEPENDS_ON,
  MAX_LOSS,
  NAME_LABEL,
  ON_FAILURE,
  VOLUME_ANNOTATIONS,
  canWait,
  isDatabaseImage,
  isStopped,
  nameInFile,
  postgresMajor,
  shownImageName,
  standbyCountOf,
  startsFirst,
  withoutMembers,
} from "@trireme/contracts";
import { conflicts, keepsOldPods, usesNode, writtenBy } from "../deletions.ts";
import { KEYS, WORKLOAD_KEYS, modeOf } from "../file-terms.ts";
import { resumePatch, watchManagersOf } from "../overrides.ts";
import { desiredState } from "../revisions.ts";
import { WITH_WAIT, restartWithWait } from "./wait.ts";

/** The planned change of one object. */
export interface ObjectChange {
  readonly object: KubeObject;
  readonly result: "created" | "configured" | "replaced" | "unchanged" | "deleted";
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
}

/** One line of a summary. */
export interface Difference {
  /** A service, or a kind and a name such as "volume data". */
  readonly subject: string;
  readonly text: string;
  /** Set for the content of a copied file, and for the lines that only announce or explain a restart. */
  readonly topic?: "file" | "restart";
  /** The old and the new text of a file that is not secret. */
  readonly contents?: readonly [string, string];
}

const WORKLOADS = new Set(["Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"]);
const WITHOUT_DOWNTIME = "restarts, without downtime";
const RESULTS = { created: "new", configured: "changed", replaced: "replaced", deleted: "removed", unchanged: "" };

const folderOf = ({ metadata }: KubeObject): string | undefined => metadata.annotations?.[VOLUME_ANNOTATIONS.folder];

/** Returns the keys of `x-trireme` that decide how much of a volume can be lost. */
const protectionOf = ({ metadata: { annotations } }: KubeObject): Record<string, string> => ({
  backup: annotations?.[BACKUP_EXCLUDED] === "true" ? "off" : "on",
  max_loss: annotations?.[MAX_LOSS] ?? "none",
});

/** Fields that have a line of their own, or follow from such fields. */
const DESCRIBED = /^(?:name|image|env|volumeMounts|volumes|containers|initContainers)$|^kubectl\./;
const isDescribed = (key: string): boolean =>
  DESCRIBED.test(key) || (key.includes("trireme.dev/") && !Object.hasOwn(KEYS, key));

/**
 * Returns the differences, those of services first. `replaced` are the versions of files that only old pods mount,
 * `slices` are the project's endpoints, and the services in `restarted` get new pods even if they are unchanged.
 */
export function summarize(
  changes: readonly ObjectChange[],
  replaced: readonly KubeObject[] = [],
  slices: readonly EndpointSlice[] = [],
  restarted: readonly string[] = [],
): Difference[] {
  const before = [...changes.flatMap((it) => it.before ?? []), ...replaced];
  const after = [...changes.flatMap((it) => it.after ?? []), ...replaced];
  const serviceOf = ({ object }: ObjectChange): string => object.metadata.labels?.[NAME_LABEL] ?? "";
  const mounted = [before, after].flatMap((objects) => objects.flatMap(podsOf).flatMap(sourcesOf));
  const groups = Map.groupBy(changes, serviceOf);
  const interrupted = interruptions(before, after);
  const services = [...groups].flatMap(([name, own]) => {
    const old = stateOf(name, [...before, ...slices]);
    const next = stateOf(name, after);
    if (name === "" || (old ?? next) === undefined) return [];
    groups.delete(name);
    const compared = compareService(old, next, own, restarted.includes(name));
    const lines = [...compared, ...(old && !next ? earlyStop(old, changes) : [])];
    return withInterruptions(name, lines, interrupted).map((one) => ({ subject: name, ...one }));
  });
  const others = [...groups.values()].flat().flatMap((change) => {
    const { object, result } = change;
    const { kind = "", metadata } = object;
    if (result === "unchanged" || mounted.some((it) => it.kind === kind && it.name === metadata.name)) return [];
    if (kind === "Namespace" || isVersion(change) || isBookkeeping(change)) return [];
    const detail = kind === "PersistentVolumeClaim" ? volumeDetail(change) : "";
    return [{ subject: nameInFile(object), text: RESULTS[result] + detail }];
  });
  return [...services, ...others];
}

/** Announces that a removed service does not serve until the release has succeeded, as after a rename with a volume. */
function earlyStop({ workload }: State, changes: readonly ObjectChange[]): Line[] {
  const arriving = changes.flatMap(({ after, result }) => (result === "unchanged" ? [] : (after ?? [])));
  const successor = arriving.find((one) => conflicts(workload, one));
  if (successor === undefined || workload.apiVersion !== "apps/v1") return [];
  return [
    {
      text: `stops before ${successor.metadata.labels?.[NAME_LABEL] ?? successor.metadata.name} starts, with downtime`,
    },
  ];
}

/** Names the addresses that a service gets with downtime, and withdraws the promise of both services that are involved. */
function withInterruptions(name: string, lines: readonly Line[], all: readonly Interruption[]): Line[] {
  const isInvolved = all.some(({ from, to }) => from === name || to === name);
  const withdrawn = ({ text }: Line): string =>
    text.startsWith(WITH_WAIT) ? "restarts, with downtime" : text === WITHOUT_DOWNTIME ? "restarts" : text;
  return [
    ...lines.map((line) => (isInvolved ? { ...line, text: withdrawn(line) } : line)),
    ...all.flatMap(({ text, to }) => (to === name ? { text } : [])),
  ];
}

/** Whether a claim changes only in its records of mounts and folders, which the lines of its services describe. */
function isBookkeeping({ before, after, object }: ObjectChange): boolean {
  if (object.kind !== "PersistentVolumeClaim" || before === undefined || after === undefined) return false;
  const visible = (claim: KubeObject): unknown[] => [
    (claim as PersistentVolumeClaim).spec,
    claim.metadata.labels,
    protectionOf(claim),
    folderOf(claim) ?? claim.metadata.annotations?.[VOLUME_ANNOTATIONS.checksum],
  ];
  return jsonEqual(visible(before), visible(after));
}

function volumeDetail({ object, result, before = object, after = before }: ObjectChange): string {
  const path = folderOf(object);
  if (result === "deleted") return path === undefined ? ", with its data" : `; ${path} stays as it is`;
  if (result === "created") return path === undefined ? "" : `, mounts ${path}`;
  const old = protectionOf(before);
  return Object.entries(protectionOf(after))
    .map(([key, value]) => (old[key] === value ? "" : `, ${key} ${old[key]} -> ${value}`))
    .join("");
}

/** Returns the lines for `spec.changes`, within its bounds. Omits a restart that follows a line of the same service. */
export function recordedChanges(differences: readonly Difference[]): string[] {
  const lines = [...Map.groupBy(differences, ({ subject }) => subject).values()]
    .flatMap((own) => own.filter(({ topic }, i) => i === 0 || topic !== "restart"))
    .map(({ subject, text }) => `${subject}: ${text}`.slice(0, MAX_CHANGE_LENGTH));
  if (lines.length <= MAX_CHANGES) return lines;
  return [...lines.slice(0, MAX_CHANGES - 1), `and ${lines.length - MAX_CHANGES + 1} more`];
}

type State = NonNullable<ReturnType<typeof stateOf>>;
type Line = Omit<Difference, "subject">;

function stateOf(name: string, all: readonly KubeObject[]) {
  const own = all.filter(({ metadata }) => metadata.labels?.[NAME_LABEL] === name);
  const found = own.find(({ kind = "" }) => WORKLOADS.has(kind));
  const workload = found && (withoutMembers(found) as Deployment);
  const pod = workload && podTemplateOf(workload)?.spec;
  if (workload === undefined || pod === undefined) return undefined;
  const ofKind = <T>(wanted: string): T[] => own.filter(({ kind }) => kind === wanted) as T[];
  const [autoscaler] = ofKind<HorizontalPodAutoscaler>("HorizontalPodAutoscaler");
  const variables = pod.containers.flatMap(({ env = [] }) => env);
  const isOwn = (secret?: string): boolean =>
    all.some((object) => object.kind === "Secret" && object.metadata.name === secret && !isVersion({ object }));
  const references = variables.flatMap(({ valueFrom }) => valueFrom?.secretKeyRef ?? []);
  return {
    workload,
    pod,
    standbys: standbyCountOf(found!),
    template: podTemplateOf(found!),
    /** The names of the versions of stored secrets. */
    secrets: new Map(references.flatMap(({ key, name: version }) => (isOwn(version) ? [] : [[key, version]]))),
    replicas: autoscaler
      ? `${autoscaler.spec.minReplicas ?? 1} to ${autoscaler.spec.maxReplicas}`
      : (workload.spec.replicas ?? completionsOf(found!)),
    services: ofKind<Service>("Service"),
    slices: own.filter((one) => "addressType" in one) as EndpointSlice[],
    policy: ofKind<NetworkPolicy>("NetworkPolicy")[0],
    ports: ofKind<Service>("Service").flatMap(publishedPorts),
    hosts: ofKind<Ingress>("Ingress").flatMap(({ spec }) => (spec?.rules ?? []).flatMap(({ host }) => host ?? [])),
    volumes: pod.containers.flatMap((container) => describeMounts(pod, container)),
    files: new Map(pod.containers.flatMap((container) => filesOf(pod, container, all))),
    environment: new Map(
      variables.map(({ name: variable, value = "", valueFrom: { secretKeyRef: from } = {} }) => [
        variable,
        from === undefined ? value : isOwn(from.name) ? contentOf(all, "Secret", from.name).get(from.key) : [from.key],
      ]),
    ),
  };
}

/** Returns the pods of each run of a task or a scheduled service. */
function completionsOf(workload: KubeObject): number | undefined {
  return (((workload as CronJob).spec.jobTemplate ?? workload) as Job).spec.completions;
}

function compareService(
  old: State | undefined,
  next: State | undefined,
  changes: readonly ObjectChange[],
  isRestarted: boolean,
): Line[] {
  if (next === undefined) return [{ text: "to be removed" }];
  if (old === undefined) {
    const image = shownImageName(next.pod.containers[0]?.image ?? "").split("@")[0];
    const ports = next.ports.length > 0 ? `, ports ${next.ports.join(", ")}` : "";
    return [{ text: `new, image ${image}${ports}${next.standbys > 0 ? `, ${next.standbys} standbys` : ""}` }];
  }
  const applied = changes.find(({ object }) => object.kind === next.workload.kind)?.object ?? next.workload;
  const isResumed = old.workload.spec.replicas === 0 && resumePatch(old.workload, applied) !== undefined;
  const wasStopped = isStopped(old.workload) || isResumed;
  const arrow = (key: string, a: unknown, b: unknown): string[] =>
    String(a) === String(b) ? [] : [`${key} ${String(a) || "none"} -> ${String(b) || "none"}`];
  const list = (key: "ports" | "hosts" | "volumes"): string[] =>
    arrow(key, old[key].toSorted().join(", "), next[key].toSorted().join(", "));
  const texts = [
    ...next.pod.containers.flatMap(({ image = "" }, i) => imageChange(old.pod.containers[i]?.image ?? image, image)),
    ...unreadableData(old, next),
    ...changedKeys(old.environment, next.environment).map(([name, how]) => `environment ${name} ${how}`),
    ...changedKeys(old.secrets, next.secrets).flatMap(([name, how]) =>
      how === "changed" ? `secret ${name} changed, by \`tri secret set\`` : [],
    ),
    ...list("ports"),
    ...list("hosts"),
    ...list("volumes"),
    ...(old.standbys === next.standbys ? describeNetworkChange(old.policy, next.policy) : []),
    ...arrow("standbys", old.standbys || "", next.standbys || ""),
    ...(wasStopped ? [] : arrow("replicas", old.replicas ?? 1, next.replicas ?? 1)),
    ...arrow("schedule", scheduleOf(old.workload) ?? "", scheduleOf(next.workload) ?? ""),
    ...arrow("mode", modeOf(old.workload), modeOf(next.workload)),
    ...(modeOf(old.workload) === modeOf(next.workload) ? arrow("order", orderOf(old), orderOf(next)) : []),
    ...changedSettings(old, next).map((key) => `${key} changed`),
  ];
  const dropped = editsOf(old.workload).filter((key) => !editsOf(next.workload).includes(key));
  const isUndone = (text: string): boolean => dropped.some((key) => text.startsWith(`${key} `));
  const lines: Line[] = [
    ...texts.map((text) => ({ text: isUndone(text) ? `${text}, which undoes an edit in the web interface` : text })),
    ...fileChanges(old, next).map((line): Line => ({ ...line, topic: "file" })),
  ];
  const changed = changes.filter(({ result }) => result !== "unchanged");
  const isReplaced = changed.some(({ object, result }) => result !== "configured" && WORKLOADS.has(object.kind ?? ""));
  if (wasStopped) return [...lines, { topic: "restart", text: "is stopped, and starts" }];
  const isWatched = watchManagersOf(old.workload).length > 0;
  if (isWatched) lines.push({ text: "returns from the files of `tri watch` to those of its image" });
  const restarts = isRestarted || isReplaced || isWatched || !jsonEqual(old.template, next.template);
  if (lines.length === 0 && dropped.length > 0) lines.push({ text: "the file has the edits of the web interface" });
  if (lines.length === 0 && annotationsOf(old)[CONFIG_CHECKSUM] !== annotationsOf(next)[CONFIG_CHECKSUM]) {
    // Of mounted files and of dependencies with `restart: true`, the cluster stores only a checksum.
    lines.push({
      topic: "restart",
      text: `a mounted file${DEPENDS_ON in annotationsOf(next) ? " or a dependency" : ""} changed`,
    });
  }
  const endsOnError = (state: State): boolean =>
    Object.entries(annotationsOf(state)).some(([key, value]) => key.startsWith(ON_FAILURE) && value === "stop");
  if (endsOnError(next) && !endsOnError(old))
    lines.push({ text: "stays ended after an error, since it has no `restart`" });
  if (lines.length === 0 && changed.length > 0 && !isReplaced) {
    const fields = changed.flatMap(changedFields);
    lines.push({ text: `settings changed (${[...new Set(fields)].join(", ")})` });
  }
  return restarts
    ? [...lines, { topic: "restart", text: restartOfMembers(old, next) ?? restartOf(old, next, changed) }]
    : lines;
}

const orderOf = ({ workload }: State): string => (startsFirst(workload) ? "start-first" : "stop-first");

function restartOfMembers({ standbys: before }: State, { standbys, workload }: State): string | undefined {
  if (before + standbys === 0 || workload.spec.replicas === 0) return undefined;
  if (before === standbys) return "restarts its standbys, and then switches over; writes pause for some seconds";
  const data = before === 0 ? "its data" : "the data of its primary";
  if (standbys === 0) return `restarts as one database with ${data}; it is down meanwhile`;
  return `restarts with ${data}; it is down meanwhile, and then ${standbys} standbys copy all data to other nodes`;
}

function restartOf(old: State, next: State, changes: readonly ObjectChange[]): string {
  const { workload, pod } = next;
  const { replicas = 1, strategy } = workload.spec;
  if (replicas === 0) return "has no pods";
  if (workload.kind === "CronJob") return "changes from its next run on";
  if (workload.kind === "Job") return "runs again";
  const results = changes.flatMap(({ object, result }) => (WORKLOADS.has(object.kind ?? "") ? result : []));
  if (results.includes("replaced")) return "restarts, with downtime";
  if (startsFirst(workload)) return WITHOUT_DOWNTIME;
  const isRolling = !results.includes("created") && strategy?.type !== "Recreate";
  if (isRolling && workload.kind === "DaemonSet") return "restarts, one node after the other";
  if (isRolling && (workload.kind === "Deployment" ? keepsOldPods(workload) : replicas > 1)) return WITHOUT_DOWNTIME;
  const mustStop =
    writtenBy(pod).length === 0 || usesNode(pod) || pod.containers.some(({ image }) => isDatabaseImage(image));
  const advice =
    "; if it is no database, and two pods may share its volumes, `deploy.update_config.order: start-first` avoids that";
  const isNew = results.includes("created");
  const restart =
    !isNew && canWait(next.services, pod) ? restartWithWait(old.slices, next.services) : "restarts, with downtime";
  return restart + (mustStop ? "" : advice);
}

/** Shows only the part of an image's name that differs. */
function imageChange(before: string, after: string): string[] {
  if (before === after) return [];
  const [old, next] = [before, after].map(shownImageName).map((reference) => {
    const [, repository = "", tag = "latest", digest = ""] =
      /^(.*?)(?::([\w.-]+))?(?:@\w+:(\w{1,12})\w*)?$/.exec(reference) ?? [];
    return { repository, tag, digest, name: reference.split("@")[0] };
  });
  if (old!.repository !== next!.repository) return [`image ${old!.name} -> ${next!.name}`];
  if (old!.tag !== next!.tag) return [`image ${old!.tag} -> ${next!.tag}`];
  return [`image ${next!.name}: digest ${old!.digest || "unknown"} -> ${next!.digest || "unknown"}`];
}

/** Warns of another major version of PostgreSQL on the same volumes, which the server refuses to read. */
function unreadableData(old: State, next: State): string[] {
  const [from, to] = [old, next].map(({ pod }) => postgresMajor(pod.containers[0]?.image));
  const before = writtenBy(old.pod);
  const after = writtenBy(next.pod);
  if (!from || !to || from === to || before.length === 0 || before.some((one) => !after.includes(one))) return [];
  return [
    `PostgreSQL ${to} cannot start on the data of ${from}; dump the database, and load it into a new volume ` +
      "(docs/guides/postgres-upgrade.md)",
  ];
}

function changedKeys<T>(old: ReadonlyMap<string, T>, next: ReadonlyMap<string, T>): [string, string][] {
  return [...new Set([...old.keys(), ...next.keys()])]
    .filter((key) => !jsonEqual(old.get(key), next.get(key)))
    .map((key) => [key, !old.has(key) ? "added" : next.has(key) ? "changed" : "removed"]);
}

const fieldsOf = (value: object = {}): Map<string, unknown> => new Map(Object.entries(value));

const annotationsOf = ({ workload }: State) => podTemplateOf(workload)?.metadata?.annotations ?? {};

/** The keys whose fields also change when a database gets or loses its standbys. */
const SET_FOR_MEMBERS = ["entrypoint", "command", "healthcheck", "stop_grace_period", "placement"];

function changedSettings(old: State, next: State): string[] {
  const differing = (a?: object, b?: object): string[] =>
    changedKeys(fieldsOf(a), fieldsOf(b)).flatMap(([key]) => (isDescribed(key) ? [] : key));
  const fields = [
    ...next.pod.containers.flatMap((container, i) => differing(old.pod.containers[i], container)),
    ...differing(old.pod, next.pod),
    ...differing(annotationsOf(old), annotationsOf(next)).map((key) =>
      Object.hasOwn(KEYS, key) ? key : "annotations",
    ),
  ];
  const implied = Math.sign(old.standbys) === Math.sign(next.standbys) ? [] : SET_FOR_MEMBERS;
  return [...new Set(fields.map((field) => KEYS[field] ?? field))].filter((key) => !implied.includes(key));
}

/** Returns the keys of a changed workload, or the name of another part of its service. */
function changedFields({ before, after, object }: ObjectChange): string[] {
  if (before === undefined || after === undefined || !WORKLOADS.has(object.kind ?? "")) return [nameInFile(object)];
  const [old, next] = [before, after].map((one) => fieldsOf(Reflect.get(desiredState(one), "spec") as object));
  const keys = changedKeys(old!, next!).map(([field]) => WORKLOAD_KEYS[field] ?? field);
  return keys.length > 0 ? keys : ["labels"];
}

function fileChanges(old: State, next: State): Line[] {
  return changedKeys(old.files, next.files).map(([path, how]) => {
    const a = old.files.get(path);
    const b = next.files.get(path);
    const text = `${(b ?? a)?.isSecret ? "secret" : "file"} ${path} ${how}`;
    if (!a?.isText || !b?.isText) return { text };
    return { text, contents: [a.content, b.content] };
  });
}

function podsOf(object: KubeObject): PodSpec[] {
  const pod = podTemplateOf(object)?.spec;
  return pod === undefined ? [] : [pod];
}

/** Returns the ConfigMaps and Secrets in the volumes of a pod. */
function sourcesOf({ volumes = [] }: PodSpec) {
  return volumes.flatMap(({ name: volume, configMap, secret, projected }) =>
    [{ configMap, secret: secret && { ...secret, name: secret.secretName } }, ...(projected?.sources ?? [])].flatMap(
      (source) => {
        const { name, items } = source.configMap ?? source.secret ?? {};
        return name === undefined ? [] : [{ volume, kind: source.configMap ? "ConfigMap" : "Secret", name, items }];
      },
    ),
  );
}

function contentOf(all: readonly KubeObject[], kind: string, name: string | undefined): Map<string, string> {
  const found = all.find((one) => one.kind === kind && one.metadata.name === name) as ConfigMap | undefined;
  return new Map(Object.entries({ ...found?.binaryData, ...found?.data }));
}

/** Returns the files that a container receives from ConfigMaps and Secrets, by their path in the container. */
function filesOf(pod: PodSpec, { volumeMounts = [] }: Container, all: readonly KubeObject[]) {
  return sourcesOf(pod).flatMap(({ volume, kind, name, items }) => {
    const contents = contentOf(all, kind, name);
    const { data = {} } = (all.find((one) => one.kind === "ConfigMap" && one.metadata.name === name) ??
      {}) as ConfigMap;
    const mounts = volumeMounts.filter((mount) => mount.name === volume);
    return (items ?? [...contents.keys()].map((key) => ({ key, path: key }))).flatMap(({ key, path }) => {
      const isSecret = kind === "Secret";
      const file = { content: contents.get(key) ?? "", isSecret, isText: !isSecret && Object.hasOwn(data, key) };
      const paths = mounts.flatMap(({ mountPath, subPath }) => {
        if (subPath === undefined) return `${mountPath}/${path}`;
        return `${path}/`.startsWith(`${subPath}/`) ? mountPath + path.slice(subPath.length) : [];
      });
      // Without a mount, an init container copies the files.
      return (mounts.length > 0 ? paths : [path]).map((one) => [one, file] as const);
    });
  });
}

function describeMounts({ volumes = [] }: PodSpec, { volumeMounts = [] }: Container): string[] {
  return volumeMounts.flatMap(({ name, mountPath, readOnly }) => {
    const { persistentVolumeClaim, hostPath } = volumes.find((one) => one.name === name) ?? {};
    const source = persistentVolumeClaim?.claimName ?? hostPath?.path;
    return source === undefined ? [] : `${source}:${mountPath}${readOnly ? ":ro" : ""}`;
  });
}

function publishedPorts({ spec }: Service): string[] {
  if (spec?.type !== "LoadBalancer" && spec?.type !== "NodePort") return [];
  return (spec.ports ?? []).map(({ port, nodePort, targetPort = port, protocol = "TCP" }) => {
    const published = spec.type === "NodePort" ? nodePort : port;
    return `${published ? `${published}:` : ""}${targetPort}${protocol === "TCP" ? "" : `/${protocol.toLowerCase()}`}`;
  });
}
