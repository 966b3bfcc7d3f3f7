import { NO_PROVISIONER, type PersistentVolumeClaim, SELECTED_NODE } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, RESTORED_FROM, VOLUME_ANNOTATIONS, isFromComposeFile } from "@trireme/contracts";
import { type Diagnosis, type Fix, healthy, problem } from "./diagnosis.ts";
import { type Facts, lastWarning, named } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { diagnoseLostVolume } from "./lost-volume.ts";
import { findDriver } from "./mount.ts";

/** The class that every cluster is created with. */
const LOCAL_CLASS = "local-path";

/** Diagnoses a claim. Returns undefined if it is only waiting for its first consumer to be scheduled. */
export function diagnoseClaim(facts: Facts, claim: PersistentVolumeClaim): Diagnosis | undefined {
  const { storageClassName: className, volumeName, accessModes = [] } = claim.spec;
  const bound = isFromComposeFile(claim) ? "is ready" : `is bound to volume ${volumeName}`;
  if (claim.status?.phase === "Bound") return diagnoseLostVolume(facts, claim) ?? healthy(claim, bound);
  const { annotations = {} } = claim.metadata;
  const { [VOLUME_ANNOTATIONS.folder]: folder, [VOLUME_ANNOTATIONS.nfs]: nfs, [RESTORED_FROM]: deleted } = annotations;
  if (nfs !== undefined) {
    const fixes = [{ description: "Apply the project again, as an administrator", command: "tri apply" }];
    return problem(claim, `has no volume for the NFS export ${nfs}`, { fixes });
  }
  if (folder !== undefined) {
    const description = "Apply the project again, in its folder on that machine";
    return problem(claim, `has no volume for the path ${folder} of its machine`, {
      fixes: [{ description, command: "tri apply" }],
    });
  }
  if (claim.status?.phase === "Lost") {
    const description = "Restore its last backup, without the writes since then";
    const fixes = [fixIn(claim, description, sh`tri volume restore ${claim.metadata.name}`)];
    return problem(claim, `has lost its volume ${volumeName}`, { fixes });
  }
  const warning = lastWarning(facts, claim);
  if (deleted !== undefined && warning !== undefined)
    return problem(claim, "is pending: it has not got the volume of the deleted claim", { details: [warning] });
  const pending = (cause: string, fix: Fix, details = warning === undefined ? [] : [warning]): Diagnosis =>
    problem(claim, `is pending: ${cause}`, { details, fixes: [fix] });
  const useLocal = recreate(claim, `the class ${LOCAL_CLASS}`, { storageClassName: LOCAL_CLASS });
  if (volumeName) {
    const fix = recreate(claim, "an empty volume", { volumeName: null, storageClassName: LOCAL_CLASS });
    return pending(`volume ${volumeName} does not exist, is in use or does not match`, fix);
  }
  if (!className) return pending("it has no StorageClass, and no existing volume matches it", useLocal);
  const storageClass = named(facts.classes, className);
  if (facts.classes !== undefined && storageClass === undefined) {
    const names = facts.classes.map(({ metadata }) => metadata.name).join(", ");
    return pending(`StorageClass "${className}" does not exist`, useLocal, [`existing classes: ${names}`]);
  }
  const provisioner = storageClass?.provisioner ?? annotations["volume.kubernetes.io/storage-provisioner"];
  if (provisioner !== undefined && provisioner !== LOCAL_PATH_PROVISIONER) {
    const diagnosis = pending(`provisioner ${provisioner} has not provided a volume`, useLocal);
    if (provisioner === NO_PROVISIONER) return diagnosis;
    if (storageClass?.volumeBindingMode === "WaitForFirstConsumer" && !annotations[SELECTED_NODE] && !warning)
      return undefined;
    return { ...diagnosis, fixes: [findDriver(`provisioner ${provisioner}`), useLocal] };
  }
  if ((storageClass || className === LOCAL_CLASS) && accessModes.some((mode) => mode.endsWith("Many"))) {
    const fix = recreate(claim, "ReadWriteOnce, which pods on one node can share", { accessModes: ["ReadWriteOnce"] });
    return pending(`volumes of class ${className} are on one node and cannot be ${accessModes.join(", ")}`, fix);
  }
  if (warning === undefined) return undefined;
  const plain = { volumeMode: "Filesystem", selector: null, storageClassName: LOCAL_CLASS };
  return pending("its volume cannot be created", recreate(claim, "a plain local volume", plain));
}

/** The spec of a claim is immutable. A pending claim has no data, so it is safe to recreate. */
function recreate({ metadata }: PersistentVolumeClaim, description: string, spec: object): Fix {
  const patch = sh`kubectl patch pvc/${metadata.name} -n ${metadata.namespace} -p ${{ spec }}`;
  return {
    description: `Recreate the claim with ${description} (no data is deleted)`,
    command: `${patch} --dry-run=client -o json | kubectl replace --force -f -`,
  };
}
