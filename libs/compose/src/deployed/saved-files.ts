/**
 * A file that pods mount from the machine has no versions. After a failed release, the old pods would restart with the
 * edited file, so the rollback gives them the content that their revision has saved.
 */
import { type KubeObject, podSpecOf } from "@trireme/api";
import { PART_OF_LABEL, VERSION_OF, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import type { SavedFile } from "../conversion.ts";
import type { ProjectVersion } from "./revisions.ts";

const KEY = "file";

const secretNameOf = ({ checksum, claim }: SavedFile): string => `${claim}-saved-${checksum}`;

function checksumIn(objects: readonly KubeObject[], claim: string): string | undefined {
  const found = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === claim);
  return found?.metadata.annotations?.[VOLUME_ANNOTATIONS.checksum];
}

/** Returns, for each claim among `objects`, the first of the `candidates` that has its content. */
export function savedFilesOf(objects: readonly KubeObject[], candidates: readonly SavedFile[]): SavedFile[] {
  const current = candidates.filter(({ checksum, claim }) => checksum === checksumIn(objects, claim));
  return [...Map.groupBy(current, ({ claim }) => claim).values()].map((same) => same[0]!);
}

/** Returns the target of a rollback, whose services mount a copy of each file that the `failed` version has changed. */
export function withSavedFiles(target: ProjectVersion, failed: ProjectVersion): ProjectVersion {
  const changed = savedFilesOf(target.objects, target.savedFiles ?? []).filter(
    ({ checksum, claim }) => (checksumIn(failed.objects, claim) ?? checksum) !== checksum,
  );
  if (changed.length === 0) return target;
  const objects = structuredClone(target.objects);
  // A task does not run again in a rollback.
  const pods = objects.flatMap((one) => (one.apiVersion === "apps/v1" ? (podSpecOf(one) ?? []) : []));
  const used = new Set<SavedFile>();
  for (const { containers, initContainers = [], volumes = [] } of pods) {
    const mounts = [...initContainers, ...containers].flatMap(({ volumeMounts = [] }) => volumeMounts);
    for (const volume of volumes) {
      const file = changed.find(({ claim }) => claim === volume.persistentVolumeClaim?.claimName);
      if (file === undefined) continue;
      used.add(file);
      // The volume keeps the name of the claim, so that the next conversion mounts the file itself again.
      delete volume.persistentVolumeClaim;
      volume.secret = { secretName: secretNameOf(file), defaultMode: file.mode };
      for (const mount of mounts.filter(({ name }) => name === volume.name)) mount.subPath = KEY;
    }
  }
  const present = replacedClaims(target);
  const secrets = [...used].filter(({ claim }) => !present.includes(claim)).map((file) => secretOf(target.name, file));
  return { ...target, objects: [...secrets, ...objects] };
}

/** A Secret, since the role `view` cannot read the file on the machine either. */
function secretOf(project: string, file: SavedFile): KubeObject {
  const metadata = {
    name: secretNameOf(file),
    namespace: project,
    labels: { [PART_OF_LABEL]: project },
    annotations: { [VERSION_OF]: file.claim },
  };
  return { apiVersion: "v1", kind: "Secret", metadata, immutable: true, data: { [KEY]: file.content } } as KubeObject;
}

/** Returns the claims for which the services of a version mount a saved file. */
export function replacedClaims({ objects, savedFiles = [] }: ProjectVersion): string[] {
  const secrets = objects.flatMap(({ kind, metadata }) => (kind === "Secret" ? metadata.name : []));
  return savedFiles.flatMap((file) => (secrets.includes(secretNameOf(file)) ? file.claim : []));
}
