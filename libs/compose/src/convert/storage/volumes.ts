import { TMPFS_OPTIONS, type VolumeMount } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { ANONYMOUS_VOLUMES, EMPTY_TMPFS, PART_OF_LABEL, VOLUME_ANNOTATIONS, repositoryOf } from "@trireme/contracts";
import { baseName, isWithin } from "../../files.ts";
import { checksum, dnsLabel, sortedByKey } from "../../names.ts";
import { type Value, definitionOf } from "../../value.ts";
import { boundPath, targetOf } from "./bind-sources.ts";
import { type Mounted, bindMount, sharedFile } from "./binds.ts";
import { claimFor, claimSpec, describeClaim, nameFor } from "./claims.ts";
import { type Claim, type Context, type Service, annotationsOf, assign, quantityOf } from "../context.ts";
import { awaitedConditions, isReplicated, isScheduled, replicasOf } from "../dependencies.ts";
import type { MountPoint } from "../existing.ts";
import { deviceMounts } from "../host.ts";
import { isCache } from "../images.ts";
import { type Seed, TOOLS_VOLUME, populateVolumes } from "./populate.ts";
import { addVolume, fileMode, fileMounts, isExternal, objectName } from "../stored-files.ts";
import { borrowedFolder, isGivenTo } from "./borrowed.ts";
import { classOf, hasDriver } from "./classes.ts";
import { nfsExportOf } from "./nfs.ts";

/** An item of `volumes`, and the service that lists it. */
interface Listed {
  readonly mount: Value;
  readonly owner: Service;
  /** Set for a VOLUME of the image. */
  readonly isImplicit?: boolean;
}

/** A release has no more objects than this. */
const MAX_CLAIMED_REPLICAS = 1000;

/** The VOLUMEs of common images, by the last component of the name. Used only if the image was not inspected. */
const KNOWN_VOLUMES: Readonly<Record<string, readonly string[]>> = {
  mysql: ["/var/lib/mysql"],
  mariadb: ["/var/lib/mysql"],
  mongo: ["/data/db", "/data/configdb"],
  redis: ["/data"],
  valkey: ["/data"],
  "clickhouse-server": ["/var/lib/clickhouse"],
  couchdb: ["/opt/couchdb/data"],
  minio: ["/data"],
  rabbitmq: ["/var/lib/rabbitmq"],
  prometheus: ["/prometheus"],
};

function imageVolumes({ image, source }: Service): readonly string[] {
  if (isCache(source)) return [];
  if (image !== undefined) return image.volumes;
  const name = source.get("build") ? "" : (source.get("image")?.text ?? "");
  const program = baseName(repositoryOf(name));
  if (!["postgres", "postgis", "pgvector", "timescaledb"].includes(program))
    return ownValue(KNOWN_VOLUMES, program) ?? [];
  // PostgreSQL 18 moved its VOLUME up by one level. A mount at either path shows which one the file expects.
  if (source.list("volumes").some((mount) => targetOf(mount) === "/var/lib/postgresql/data")) return [];
  const major = Number(/(?::|pg)(\d+)/.exec(baseName(name))?.[1] ?? Infinity);
  return [major < 18 ? "/var/lib/postgresql/data" : "/var/lib/postgresql"];
}

/** Converts all keys that mount something into the container. */
export function convertVolumes(context: Context, service: Service): void {
  const share = (file: Value, mountPath: string): VolumeMount | undefined => {
    const { volume } = sharedFile(context, service, file, mountPath) ?? {};
    return volume ? { name: attach(service, volume, mountPath, true), mountPath, readOnly: true } : undefined;
  };
  const mounts = [
    ...fileMounts(context, service, "configs", share),
    ...fileMounts(context, service, "secrets", share),
    ...deviceMounts(context, service),
  ];
  const listed = mountsOf(context, service);
  for (const mount of memoryMounts(context, service)) listed.set(targetOf(mount), { mount, owner: service });
  const targets = [...listed.keys(), ...mounts.map(({ mountPath }) => mountPath)];
  const seeds: Seed[] = [];
  for (const [mountPath, item] of sortedByKey(listed)) {
    if (item.isImplicit && mounts.some((other) => other.mountPath === mountPath)) continue;
    const hasNested = targets.some((other) => other !== mountPath && isWithin(other, mountPath));
    const mounted = volumeOf(context, service, item, hasNested);
    if (mounted === undefined) continue;
    const { readOnly = item.mount.isTrue("read_only"), subPath } = mounted;
    const seed = seedOf(context, mounted, readOnly);
    const volume = attach(service, mounted.volume, mountPath, readOnly);
    mounts.push(assign<VolumeMount>({ name: volume, mountPath }, { subPath, readOnly: readOnly || undefined }));
    if (seed !== undefined) seeds.push({ volume, ...seed });
  }
  const byPath = sortedByKey(new Map(mounts.map((mount) => [mount.mountPath, mount])));
  assign(service.container, { volumeMounts: byPath.map(([, mount]) => mount) });
  populateVolumes(service, seeds);
}

function seedOf(context: Context, { seed, subPath, volume }: Mounted, isReadOnly: boolean): Mounted["seed"] {
  if (typeof volume === "string") return seed;
  if (volume.folder?.isBorrowed && isReadOnly) return undefined;
  // Other machines use an export too, so `user` does not become its owner.
  if (volume.nfs) return isReadOnly || volume.nfs.options.includes("ro") ? undefined : seed && { ...seed, owner: "" };
  return hasDriver(context, volume) && !subPath && !isReadOnly ? { ...seed, isFormatted: true } : seed;
}

/** Adds a claim to the pod, and returns the name of its volume. */
function attach({ pod }: Service, claim: Claim | string, target: string, isReadOnly: boolean): string {
  if (typeof claim === "string") return claim;
  claim.mounts.push({ service: pod.name, target, isReadOnly });
  const volume = addVolume(pod, claim.name, { persistentVolumeClaim: { claimName: claim.name } });
  if (claim.sources[0]!.startsWith(`anonymous:${pod.name}:`))
    pod.annotations[ANONYMOUS_VOLUMES] = [pod.annotations[ANONYMOUS_VOLUMES], volume].filter(Boolean).join(",");
  return volume;
}

/** Returns the VOLUMEs of the image, the mounts that `volumes_from` adds and the items of `volumes`, by target. */
function mountsOf(context: Context, owner: Service): Map<string, Listed> {
  const found = new Map<string, Listed>();
  for (const target of imageVolumes(owner)) {
    const mount = (owner.source.get("image") ?? owner.source).withFields({ type: "volume", target });
    found.set(targetOf(mount), { mount, owner, isImplicit: true });
  }
  for (const item of owner.source.list("volumes_from")) {
    const [key = "", mode] = item.text.split(":");
    const other = context.services.get(key);
    if (other === undefined)
      owner.note("volumes_from", "ignored", `${item.text} is not a service of the project`, item);
    for (const [target, one] of other ? mountsOf(context, other) : []) {
      const mount =
        mode === "ro" ? one.mount.with(new Map(one.mount.fields).set("read_only", item.with("true"))) : one.mount;
      found.set(target, { ...one, mount });
    }
  }
  for (const mount of owner.source.list("volumes")) found.set(targetOf(mount), { mount, owner });
  return found;
}

/** Returns `tmpfs` and `shm_size` in the syntax of `volumes`. */
function memoryMounts({ isPortable }: Context, { note, source }: Service): Value[] {
  const mounts = source.list("tmpfs").map((at) => {
    const [target = "", options = ""] = at.text.split(":");
    const words = options.split(",");
    const size = words.findLast((word) => /^size=\w+$/.test(word))?.slice("size=".length);
    const known = /^(?:size=\w+|r[ow]|(?:no)?(?:exec|suid|dev)|mode=[0-7]+|[ug]id=\d+|)$/;
    if (isPortable && options !== "" && options !== `size=${size}`)
      note("tmpfs", "adapted", `${target}: other clusters apply only the options size and ro`, at);
    for (const word of words) if (!known.test(word)) note("tmpfs", "ignored", `${target}: the option ${word}`, at);
    const tmpfs = at.withFields({ size, options });
    return at.withFields({ type: "tmpfs", target, read_only: String(words.includes("ro")), tmpfs });
  });
  const shared = source.given("shm_size");
  if (shared === undefined) return mounts;
  return [
    ...mounts,
    shared.withFields({ type: "tmpfs", target: "/dev/shm", tmpfs: shared.withFields({ size: shared }) }),
  ];
}

/** Returns the value of {@link TMPFS_OPTIONS}. Docker's three restrictions apply unless the file lifts them. */
function tmpfsOptions(mount: Value): string {
  const words = mount.given("tmpfs.options")?.text.split(",") ?? [];
  const mode = mount.given("tmpfs.mode");
  return [
    ...["exec", "suid", "dev"].flatMap((flag) => (words.includes(flag) ? [] : `no${flag}`)),
    ...words.filter((word) => /^(?:mode|uid|gid)=/.test(word)),
    ...(mode ? [`mode=${fileMode(mode, 0o7777).toString(8)}`] : []),
  ].join();
}

function volumeOf(context: Context, service: Service, item: Listed, hasNested: boolean): Mounted | undefined {
  const { note, pod } = service;
  const { mount, owner } = item;
  const target = targetOf(mount);
  const type = mount.require("type").oneOf("volume", "bind", "tmpfs", "image", "npipe", "cluster");
  const unnamed = dnsLabel(`${owner.name}${target}-${checksum(target)}`);
  if (boundPath(context, mount)) return bindMount(context, service, mount, hasNested);
  if (type === "tmpfs") {
    const size = mount.given("tmpfs.size");
    const emptyDir = { medium: "Memory", ...(size && { sizeLimit: quantityOf(size) }) };
    const volume = addVolume(pod, unnamed, { emptyDir });
    if (!context.isPortable) pod.annotations[EMPTY_TMPFS + service.container.name] = "true";
    pod.annotations[TMPFS_OPTIONS + volume] = tmpfsOptions(mount);
    return { volume };
  }
  if (type !== "volume") {
    note("volumes", "ignored", `${target}: the type ${type} is not supported`, mount);
    return undefined;
  }

  const subPath = mount.given("volume.subpath")?.text;
  const seed = mount.isTrue("volume.nocopy") || subPath ? undefined : { imagePath: target };
  const reference = mount.given("source");
  const volume = reference
    ? (memoryVolume(context, service, reference) ?? namedClaim(context, service, reference))
    : anonymousVolume(context, service, item);
  return { volume: volume ?? addVolume(pod, unnamed, { emptyDir: {} }), subPath, seed };
}

/** Returns a claim, the name of a claim template, or undefined if each pod can only have a temporary folder. */
function anonymousVolume(context: Context, service: Service, item: Listed): Claim | string | undefined {
  const { isImplicit, mount, owner } = item;
  const { pod, source } = context.owners.find((one) => one.pod === owner.pod)!;
  const point = { service: pod.name, target: targetOf(mount) };
  const key = isImplicit ? (service.source.get("image") ? "image" : "build") : "volumes";
  const subject = `${isImplicit ? `${owner.image ? "" : "not inspected, but known to have "}VOLUME ` : ""}${point.target}`;
  const identity = `anonymous:${pod.name}:${point.target}${owner.name === pod.name ? "" : ` ${owner.name}`}`;
  const isRenewed = context.renewed.includes(owner.name);
  const claimOf = (ordinal: number, name: string, isPerReplica = false): Claim => {
    const sources = [ordinal === 0 ? identity : `${identity} ${ordinal}`];
    const existing = context.existing.find(
      (one) => !isRenewed && (!isPerReplica || one.name === name) && one.sources[0] === sources[0],
    );
    const wanted = isPerReplica ? [] : [point];
    return claimFor(context, {
      sources,
      definition: mount,
      existing,
      isRenewed,
      holdsData: true,
      wanted,
      names: [name],
    });
  };
  const mode = source.given("deploy.mode")?.text ?? "replicated";
  const kind = source.given("x-trireme.kind")?.text;
  if (!isReplicated(source) && mode !== "global" && kind !== "DaemonSet") {
    const claim = claimOf(0, nameFor({ ...point, service: owner.name }));
    service.note(key, "routine", `${subject}: ${describeClaim(claim)}, used until down`, mount);
    return claim;
  }
  const isJob = awaitedConditions(context, owner).has("completed") || isScheduled(source);
  if (mode !== "replicated" || (kind ?? "StatefulSet") !== "StatefulSet" || isJob) {
    service.note(key, "ignored", `${subject}: writes are lost with the pod; name the volume to keep them`, mount);
    return undefined;
  }
  if (replicasOf(source) > MAX_CLAIMED_REPLICAS)
    source.fail(
      `more than ${MAX_CLAIMED_REPLICAS} replicas would each get a volume for ${point.target}`,
      "use fewer replicas",
    );
  const template = templateName(context, point, identity, isRenewed);
  const claims = Array.from({ length: Math.max(1, replicasOf(source)) }, (_, ordinal) =>
    claimOf(ordinal, `${template}-${pod.name}-${ordinal}`, true),
  );
  service.note(key, "routine", `${subject}: ${describeClaim(claims[0]!)} and one for each further replica`, mount);
  // As in Docker, `volumes_from` refers to the first replica.
  if (service.pod !== pod) return claims[0];
  for (const claim of claims) claim.mounts.push({ ...point, isReadOnly: false });
  if (!pod.claimTemplates.some(({ metadata }) => metadata.name === template)) {
    const labels = { [PART_OF_LABEL]: context.project.name };
    const annotations = { [VOLUME_ANNOTATIONS.source]: `${identity} replica` };
    pod.claimTemplates.push({ metadata: { name: template, labels, annotations }, spec: claimSpec(claims[0]!) });
  }
  return template;
}

/** Returns the name of a claim template whose first claim holds this volume already, or is not taken. */
function templateName(
  { claims, existing }: Context,
  { service, target }: MountPoint,
  identity: string,
  isRenewed: boolean,
): string {
  const suffix = `-${service}-0`;
  const all = [...claims.values(), ...existing].filter(({ name }) => name.endsWith(suffix));
  const own = all.find(({ name, sources }) => sources[0] === identity && (!isRenewed || claims.has(name)));
  if (own !== undefined) return own.name.slice(0, -suffix.length);
  // A template replaces the pod's volume of that name, and an image can choose the name with a VOLUME.
  const stem = dnsLabel(baseName(target)).replace(TOOLS_VOLUME, "tools");
  const names = Array.from({ length: all.length + 1 }, (_, i) => (i === 0 ? stem : `${stem}-${i + 1}`));
  return names.find((one) => !all.some(({ name, sources }) => name === one + suffix && sources.length > 0))!;
}

/** Returns the name that a top-level volume has in Docker, and the source that its claim records. */
export function volumeIdentity(composeName: string, key: string, definition: Value) {
  const given = (definition.given("external.name") ?? definition.given("name"))?.text;
  const dockerVolume = given ?? (isExternal(definition) ? key : `${composeName}_${key}`);
  // The project's name is left out, because `my_shop` and `my-shop` are the same namespace.
  const source = dockerVolume.startsWith(`${composeName}_`)
    ? `volume:${dockerVolume.slice(composeName.length + 1)}`
    : `docker:${dockerVolume}`;
  return { dockerVolume, source };
}

/** Adds a named volume of the type tmpfs, unless it has a claim already or several pods may share it. */
function memoryVolume(context: Context, { note, pod, source }: Service, reference: Value): string | undefined {
  const key = reference.text;
  const definition = definitionOf(context.project.root, "volumes", reference);
  if (definition.given("driver_opts.type")?.text !== "tmpfs" || isReplicated(source)) return undefined;
  const identity = volumeIdentity(context.project.composeName, key, definition).source;
  const mayMount = (other: Value): boolean =>
    other.list("volumes_from").length > 0 || other.list("volumes").some((mount) => mount.get("source")?.text === key);
  const isShared = [...context.services.values()].some((one) => one.pod !== pod && mayMount(one.source));
  if (isShared || context.existing.some(({ sources }) => sources[0] === identity)) return undefined;
  const options = definition.given("driver_opts.o");
  const size = /(?:^|,)size=(\w+)(?:,|$)/.exec(options?.text ?? "")?.[1];
  context.report.noteFor(`volumes.${key}`, definition)("driver_opts", "adapted", "only the option size applies");
  note("volumes", "adapted", `${key}: in memory, and lost with the pod`, reference);
  const emptyDir = { medium: "Memory", ...(size && { sizeLimit: quantityOf(options!.with(size)) }) };
  return addVolume(pod, dnsLabel(`${key}-${checksum(key)}`), { emptyDir });
}

function namedClaim(context: Context, service: Service, reference: Value): Claim {
  const { composeName, root } = context.project;
  const key = reference.text;
  const definition = definitionOf(root, "volumes", reference);
  const owner = { source: definition, note: context.report.noteFor(`volumes.${key}`, definition) };
  const name = objectName(key, definition);
  const { dockerVolume, source: identity } = volumeIdentity(composeName, key, definition);
  if (context.storage && definition.given("name")) owner.note("name", "honoured", "identifies the volume");
  const sources = [identity];
  const wanted = [...context.services.values()].flatMap(({ pod, source }) =>
    source
      .list("volumes")
      .filter((mount) => mount.get("source")?.text === key)
      .map((mount) => ({ service: pod.name, target: targetOf(mount) })),
  );
  const nfs = nfsExportOf(definition);
  const { kept = [], switched = [] } = context.storage ?? {};
  const isSwitched = wanted.some((one) => switched.includes(one.service) && !kept.includes(one.service));
  // A volume that becomes an export keeps its ordinary claim until `--switch-volumes`.
  const candidates = context.existing.filter(
    (one) => one.nfs === nfs?.address || (one.nfs ? isExternal(definition) : !isSwitched),
  );
  const existing =
    candidates.find((one) => one.sources[0] === sources[0]) ??
    candidates.find((one) => one.name === name && (one.sources.length === 0 || isExternal(definition)));
  if (nfs === undefined) checkDriver(context, owner, existing !== undefined);
  const annotations = annotationsOf(owner, "labels");
  const origin = { dockerVolume };
  const isExport = nfs && (!existing || existing.nfs);
  const folder = isExport ? undefined : borrowedFolder(context, service, reference, dockerVolume, existing);
  const claim = claimFor(context, {
    sources,
    definition,
    existing,
    holdsData: true,
    origin,
    nfs,
    folder,
    isLent: folder && (existing === undefined || isGivenTo(context, name, folder)),
    annotations,
    wanted,
    names: [name],
  });
  if (nfs !== undefined) checkExport(context, owner, claim, service);
  const place = hasDriver(context, claim)
    ? `of the class ${claim.existing?.className ?? classOf(context, claim)?.metadata.name}`
    : "on one node";
  const result =
    isExternal(definition) && !claim.folder
      ? `needs the PersistentVolumeClaim ${claim.name}`
      : `${key}: ${claim.nfs ? `the NFS export ${claim.nfs.address}` : `${describeClaim(claim)} ${place}`}`;
  service.note("volumes", "routine", result, reference);
  return claim;
}

function checkExport(
  { storage }: Context,
  { note, source }: Pick<Service, "note" | "source">,
  claim: Claim,
  { pod }: Service,
): void {
  if (claim.nfs === undefined)
    return note(
      "driver_opts",
      "ignored",
      `the data is in the volume ${claim.name}; --switch-volumes ${pod.name} mounts the export instead`,
    );
  if (storage !== undefined && !storage.canMountNfs && claim.existing === undefined) {
    const fix = "run `tri apply` once as an administrator; later applies keep it";
    source.require("driver_opts").fail(`the NFS export ${claim.nfs.address} needs a PersistentVolume`, fix, "data");
  }
  for (const key of ["driver", "driver_opts"]) if (source.get(key)) note(key, "honoured", "the nodes mount the export");
}

/** Nodes mount no other network file systems, and an empty claim in place of one would hide its data. */
function checkDriver({ storage }: Context, { note, source }: Pick<Service, "note" | "source">, exists: boolean): void {
  const driver = source.given("driver")?.text ?? "local";
  const type = driver === "local" ? source.given("driver_opts.type")?.text : driver;
  const key = source.get("driver_opts") ? "driver_opts" : "driver";
  if (type === undefined && key === "driver") return;
  if (source.given("x-trireme.storage_class") || exists || type === "tmpfs" || type === undefined)
    return note(key, "adapted", "the storage class provides the volume");
  const fix = "mount it on the machine and bind that folder, or set x-trireme.storage_class";
  if (storage !== undefined) source.get(key)!.fail(`the nodes cannot mount a volume of the type ${type}`, fix, "data");
  note(key, "ignored", `the nodes cannot mount ${type}, so \`tri apply\` stops; ${fix}`);
}
