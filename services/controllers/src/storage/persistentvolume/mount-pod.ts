/** An idle pod keeps a driver volume mounted for the agent, with the usual attachment, credentials and cleanup. */
import { type PersistentVolumeClaim, type Pod, isPodTerminal } from "@trireme/api";
import {
  BUSYBOX_IMAGE,
  COPY_LABEL,
  activeReplacementOf,
  backupNodeOf,
  isBackedUpKind,
  isDriverVolume,
  mayBackUp,
  mountPodName,
  phaseRule,
} from "@trireme/contracts";
import { type ClaimAction, type ClaimObserved, ownedBy } from "./claim-decision.ts";
import { isAvailable, usersOf } from "./start-replacement.ts";
import { canonical } from "../../shared/canonical.ts";

/** Returns the action that creates or deletes the mount pod of a claim. Pure. */
export function decideMountPod(observed: ClaimObserved): ClaimAction[] {
  const { claim, mountPod: pod } = observed;
  const node = wantedNode(observed);
  if (pod === undefined)
    return node !== undefined && isAvailable(observed, node) ? [{ type: "create", object: mountPod(claim, node) }] : [];
  const isRight =
    node !== undefined && canonical(pod.spec.affinity ?? {}) === canonical(affinityFor(node)) && !isPodTerminal(pod);
  return isRight || pod.metadata.deletionTimestamp ? [] : [{ type: "stopPod", pod }];
}

function wantedNode(observed: ClaimObserved): string | undefined {
  const { metadata, spec } = observed.claim;
  const volume = observed.volumes.find((one) => one.metadata.name === spec.volumeName);
  if (volume === undefined || volume.spec.claimRef?.uid !== metadata.uid || !isDriverVolume(volume)) return undefined;
  const replacement = activeReplacementOf(volume);
  // A class move switches once neither volume has a pod. Only the first volume records the phase `Switching`.
  const first = observed.volumes.find((one) => one.metadata.name === replacement?.volumes[0]);
  if (replacement?.source === "class" && first && activeReplacementOf(first)?.phase === "Switching") return undefined;
  if (replacement && phaseRule(replacement.phase).blocks) return replacement.node;
  // The pod must not keep the volume from the node of an application.
  if (usersOf(observed, [volume]).length > 0 || metadata.deletionTimestamp) return undefined;
  const isRequested = observed.isBackingUp && isBackedUpKind(volume);
  return isRequested && mayBackUp(volume) ? backupNodeOf(volume) : replacement?.node;
}

/** `nodeName` would bypass the scheduler, which keeps a volume with a single writer on one node. */
function affinityFor(node: string) {
  const nodeSelectorTerms = [{ matchFields: [{ key: "metadata.name", operator: "In", values: [node] }] }];
  return { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } };
}

/** The pod meets the Pod Security level `restricted`, and has the limits that a quota may require. */
function mountPod(claim: PersistentVolumeClaim, nodeName: string): Pod {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...ownedBy(claim, mountPodName(claim.metadata.uid)), labels: { [COPY_LABEL]: "mount" } },
    spec: {
      affinity: affinityFor(nodeName),
      tolerations: [{ operator: "Exists", effect: "NoSchedule" }],
      automountServiceAccountToken: false,
      securityContext: { runAsUser: 65534, runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } },
      containers: [
        {
          name: "mount",
          image: BUSYBOX_IMAGE,
          command: ["/bin/sh", "-c", "trap 'exit 0' TERM; while :; do sleep 3600 & wait; done"],
          resources: { requests: { cpu: "0", memory: "0" }, limits: { cpu: "100m", memory: "32Mi" } },
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
          volumeMounts: [{ name: "volume", mountPath: "/volume", readOnly: true }],
        },
      ],
      volumes: [{ name: "volume", persistentVolumeClaim: { claimName: claim.metadata.name } }],
    },
  };
}
