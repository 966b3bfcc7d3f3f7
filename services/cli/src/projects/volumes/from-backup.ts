/** Copies files out of a backup, which is restored into a temporary claim of the same project. */
import { randomUUID } from "node:crypto";
import { posix } from "node:path";
import {
  PERSISTENTVOLUMECLAIMS,
  PROJECTBACKUPS,
  type PersistentVolumeClaim,
  type Pod,
  type ProjectBackup,
} from "@trireme/api";
import { serviceName } from "@trireme/compose";
import { BACKUP_EXCLUDED, VOLUME_ANNOTATIONS, backupReaderName, withoutMembers } from "@trireme/contracts";
import { awaitRequest, requireCertainSet, submitRequest } from "@trireme/operations";
import { printNote } from "../../kubectl/objects/output.ts";
import { download } from "../../kubectl/pods/copy.ts";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { CONTAINER, copyPod, withCopyPod } from "./copy-pod.ts";
import { type Placement, mountsOf, placementOf, podSpecOf, preferring, serviceOf } from "./mounts.ts";
import { type FoundVolume, findVolume } from "./resolve.ts";
import { usersOf } from "./transfer.ts";

interface Request {
  readonly namespace?: string | undefined;
  readonly backup: string;
  readonly service: string;
  readonly path: string;
  readonly destination: string;
  readonly followLink?: boolean | undefined;
}

export async function copyFromBackup(access: Access, request: Request): Promise<void> {
  const { client } = access;
  const { backup, destination, followLink, path, service } = request;
  const { namespace, objects } = await findVolume(access, service, { ...request, mayBeSeveral: true });
  const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
  const { items } = await claims.list();
  const { claim, inner } = locate({ claims: items, objects }, service, path);
  const { name } = claim.metadata;
  const backups = await client.resource<ProjectBackup>(PROJECTBACKUPS, namespace).list();
  const wanted = { volumes: [name], ...(backup !== "latest" && { backup }) };
  const snapshot = requireCertainSet(items, backups.items, wanted).volumes[0]?.snapshot;
  if (snapshot === undefined)
    throw cliError("no-backup", `volume ${name} has no backup "${backup}"`, {
      fix: `see \`tri backup list -p ${namespace}\``,
    });
  const id = randomUUID().slice(0, 8);
  const reader = { client, namespace, name: backupReaderName(name, id) };
  const [user] = await usersOf({ client, namespace, name });
  const spec = near(user?.spec.nodeName, placementOf(name, objects).spec);
  const pod = copyPod(name, "export", { claims: [reader.name], spec });
  // The volume of a claim that a pod owns is deleted with that pod, and is not kept for an undo.
  const owner = { ...pod, spec: { ...pod.spec, volumes: [{ name: "volume-0", emptyDir: {} }] } };
  printNote(`restoring snapshot ${snapshot.id} of volume ${name} into a temporary volume`);
  await withCopyPod(reader, owner, async (_, created) => {
    await claims.create(temporaryClaim(reader.name, claim, created));
    // The first pod binds the claim.
    await withCopyPod(reader, pod, async () => {});
    const restore = { id, source: "snapshot", ref: snapshot.id, ifEmpty: true } as const;
    await submitRequest(reader, restore);
    await awaitRequest(reader, restore, () => {});
    await withCopyPod(reader, pod, (_run, running) =>
      download(client, { pod: running, container: CONTAINER }, `/volume/${inner}`, destination, {
        followLink,
        typed: path,
      }),
    );
  });
}

/** The node of the temporary volume gets the password of the backups, which the node of the original has already. */
function near(node: string | undefined, spec: Placement["spec"]): Placement["spec"] {
  return node === undefined ? spec : { ...spec, affinity: preferring(node, spec.affinity) };
}

function temporaryClaim(name: string, { spec }: PersistentVolumeClaim, { metadata }: Pod): PersistentVolumeClaim {
  const ownerReferences = [
    { apiVersion: "v1", kind: "Pod", name: metadata.name, uid: metadata.uid!, controller: true },
  ];
  return {
    metadata: { name, ownerReferences, annotations: { [BACKUP_EXCLUDED]: "true" } },
    spec: { accessModes: ["ReadWriteOnce"], storageClassName: "local-path", resources: spec.resources! },
  };
}

/**
 * Returns the claim that is mounted innermost around a path, and the path in it. `word` is a service, or else a claim.
 * Throws if that mount is no claim: a claim around it has only an empty mount point. Pure.
 */
export function locate({ claims, objects }: Pick<FoundVolume, "claims" | "objects">, word: string, path: string) {
  const specs = objects
    .filter((one) => serviceOf(one) === serviceName(word))
    .map((one) => podSpecOf(withoutMembers(one)));
  const [innermost] = specs
    .flatMap((spec) => spec?.containers ?? [])
    .flatMap(({ volumeMounts = [] }) => volumeMounts.map(({ mountPath }) => mountPath))
    .filter((mountPath) => `${path}/`.startsWith(`${mountPath}/`))
    .toSorted((a, b) => b.length - a.length);
  const [found] = claims.flatMap((claim) => {
    const { name, annotations = {} } = claim.metadata;
    if (specs.length === 0) return name === word ? { claim, inner: path } : [];
    // The backup of a file of the machine is restored into a folder.
    const isFile = annotations[VOLUME_ANNOTATIONS.source]?.startsWith("file:");
    const file = isFile ? posix.basename(annotations[VOLUME_ANNOTATIONS.folder] ?? "") : ".";
    return specs
      .flatMap((spec) => mountsOf(spec, name))
      .filter((mount) => mount.path === innermost)
      .map((mount) => ({ claim, inner: (mount.subPath ?? file) + path.slice(mount.path.length) }));
  });
  if (found !== undefined) return found;
  if (innermost !== undefined)
    throw cliError("not-found", `${innermost} of ${word} is not a volume, so no backup has it`, {
      fix: "take it from your project's files; `tri volume ls` lists what a backup can have",
    });
  throw cliError("not-found", `${word} has no volume at ${path}, so no backup has that path`, {
    fix: "give an absolute path, or VOLUME:/PATH with a volume of `tri volume ls`",
  });
}
