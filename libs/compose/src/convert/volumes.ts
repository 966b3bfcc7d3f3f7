import type { VolumeMount } from "@trireme/api";
import { isWithin } from "../files.ts";
import { checksum, dnsLabel, sortedByKey } from "../names.ts";
import { type Value, definitionOf } from "../value.ts";
import { type Mounted, bindMount, targetOf } from "./binds.ts";
import { addClaim } from "./claims.ts";
import { type Context, type Service, annotationsOf, assign, hasHostAccess, quantityOf } from "./context.ts";
import { type Seed, populateVolumes } from "./populate.ts";
import { addVolume, fileMounts, isExternal, objectName } from "./stored-files.ts";

/** An item of `volumes`, and the service that lists it. */
interface Listed {
  readonly mount: Value;
  readonly owner: Service;
}

/** Converts all keys that mount something into the container. */
export function convertVolumes(context: Context, service: Service): void {
  const mounts = [
    ...fileMounts(context, service, "configs"),
    ...fileMounts(context, service, "secrets"),
    ...deviceMounts(service),
  ];
  const listed = mountsOf(context, service);
  for (const mount of memoryMounts(service)) listed.set(targetOf(mount), { mount, owner: service });
  const targets = [...listed.keys(), ...mounts.map(({ mountPath }) => mountPath)];
  const seeds: Seed[] = [];
  for (const [mountPath, item] of sortedByKey(listed)) {
    const hasNested = targets.some((other) => other !== mountPath && isWithin(other, mountPath));
    const mounted = volumeOf(context, service, item, hasNested);
    if (mounted === undefined) continue;
    const { readOnly = item.mount.isTrue("read_only"), seed, subPath, volume } = mounted;
    mounts.push(assign<VolumeMount>({ name: volume, mountPath }, { subPath, readOnly: readOnly || undefined }));
    if (seed !== undefined) seeds.push({ volume, ...seed });
  }
  const byPath = sortedByKey(new Map(mounts.map((mount) => [mount.mountPath, mount])));
  assign(service.container, { volumeMounts: byPath.map(([, mount]) => mount) });
  populateVolumes(service, seeds);
}

/** Returns the items of `volumes` and those that `volumes_from` adds, by target. */
function mountsOf(context: Context, owner: Service): Map<string, Listed> {
  const found = new Map<string, Listed>();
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
function memoryMounts({ note, source }: Service): Value[] {
  const mountOf = (at: Value, target: string, size?: string): Value =>
    at.withFields({ type: "tmpfs", target, tmpfs: at.withFields({ size }) });
  const mounts = source.list("tmpfs").map((item) => {
    const [target = "", options = ""] = item.text.split(":");
    const size = /(?:^|,)size=(\w+)(?:,|$)/.exec(options)?.[1];
    if (options !== "" && options !== `size=${size}`)
      note("tmpfs", "adapted", `${target}: only the option size applies`, item);
    return mountOf(item, target, size);
  });
  const shared = source.given("shm_size");
  return shared ? [...mounts, mountOf(shared, "/dev/shm", shared.text)] : mounts;
}

function deviceMounts(service: Service): VolumeMount[] {
  return service.source.list("devices").flatMap((item) => {
    const [path = "", target = item.get("target")?.text] = item.require("source").text.split(":");
    if (!path.startsWith("/") || !service.source.isTrue("privileged")) {
      service.note(
        "devices",
        "ignored",
        `${path} needs a device plugin, or privileged and x-trireme.host_access`,
        item,
      );
      return [];
    }
    if (!hasHostAccess(service, "devices", path, item)) return [];
    return {
      name: addVolume(service.pod, path, { hostPath: { path } }),
      mountPath: target?.startsWith("/") ? target : path,
    };
  });
}

function volumeOf(
  context: Context,
  service: Service,
  { mount, owner }: Listed,
  hasNested: boolean,
): Mounted | undefined {
  const { note, pod } = service;
  const target = targetOf(mount);
  const type = mount.require("type").oneOf("volume", "bind", "tmpfs", "image", "npipe", "cluster");
  const unnamed = dnsLabel(`${owner.name}${target}-${checksum(target)}`);
  if (type === "bind") return bindMount(context, service, mount, hasNested);
  if (type === "tmpfs") {
    const size = mount.given("tmpfs.size");
    return {
      volume: addVolume(pod, unnamed, { emptyDir: { medium: "Memory", ...(size && { sizeLimit: quantityOf(size) }) } }),
    };
  }
  if (type !== "volume") {
    note("volumes", "ignored", `${target}: the type ${type} is not supported`, mount);
    return undefined;
  }

  const subPath = mount.given("volume.subpath")?.text;
  const seed = mount.isTrue("volume.nocopy") || subPath ? undefined : { imagePath: target };
  const reference = mount.given("source");
  const isShared = [...context.project.services.values()].some((other) =>
    other.list("volumes_from").some(({ text }) => text.split(":")[0] === owner.key),
  );
  if (reference === undefined && !isShared) {
    note(
      "volumes",
      "ignored",
      `${target}: writes are lost with the pod; name the volume to keep them, or use tmpfs`,
      mount,
    );
    return { volume: addVolume(pod, unnamed, { emptyDir: {} }), subPath, seed };
  }
  if (reference === undefined) addClaim(context, unnamed, owner.source);
  const claimName = reference ? namedClaim(context, service, reference) : unnamed;
  return { volume: addVolume(pod, claimName, { persistentVolumeClaim: { claimName } }), subPath, seed };
}

function namedClaim(context: Context, { note }: Service, reference: Value): string {
  const source = definitionOf(context.project.root, "volumes", reference);
  const name = objectName(reference.text, source);
  if (isExternal(source)) note("volumes", "adapted", `needs the PersistentVolumeClaim ${name}`, reference);
  else {
    const annotations = annotationsOf(
      { source, note: context.report.noteFor(`volumes.${reference.text}`, source) },
      "labels",
    );
    const size = addClaim(context, name, source, annotations);
    note("volumes", "adapted", `${reference.text}: PersistentVolumeClaim ${name} (${size}) on one node`, reference);
  }
  return name;
}
