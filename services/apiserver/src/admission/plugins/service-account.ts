import {
  type Container,
  type Pod,
  type Resource,
  SERVICEACCOUNTS,
  type ServiceAccount,
  type Volume,
  type VolumeMount,
} from "@trireme/api";
import { forbidden } from "../../registry/errors.ts";
import { ROOT_CA_CONFIGMAP } from "../../registry/kinds/namespaces.ts";
import { nameSuffix } from "../../registry/metadata.ts";
import { type AdmissionPlugin, isCreateOf } from "../plugin.ts";

/** Clients in pods read the token, the API's CA and their namespace from this path. */
const MOUNT_PATH = "/var/run/secrets/kubernetes.io/serviceaccount";
const VOLUME_PREFIX = "kube-api-access-";
/** Lifetime of the default token. Kubernetes uses this odd value to distinguish it from an explicit expiration. */
const TOKEN_SECONDS = 3607;

/** Sets a pod's ServiceAccount, its image pull secrets and, unless disabled, a token volume. */
export const serviceAccount: AdmissionPlugin = {
  name: "ServiceAccount",
  appliesTo: isCreateOf("pods"),
  reads: ({ object }) => {
    const { metadata } = object;
    return [{ resource: SERVICEACCOUNTS as Resource, namespace: metadata.namespace, name: accountOf(object as Pod) }];
  },
  mutate({ resource, object, cluster, newUid }) {
    const pod = object as Pod;
    const { name, namespace = "" } = pod.metadata;
    const account = accountOf(pod);
    const found = cluster.get(SERVICEACCOUNTS as Resource, namespace, account);
    if (found === undefined) {
      const reason = `error looking up service account ${namespace}/${account}: serviceaccount "${account}" not found`;
      throw forbidden(resource, name, reason, { reason: "NoServiceAccount" });
    }
    const named = { ...pod, spec: { ...pod.spec, serviceAccountName: account, serviceAccount: account } };
    return withServiceAccount(
      named,
      found as ServiceAccount,
      nameSuffix(Buffer.from(newUid.replaceAll("-", ""), "hex")),
    );
  },
};

function accountOf(pod: Pod): string {
  return (pod as Partial<Pod>).spec?.serviceAccountName || "default";
}

/** Applies a ServiceAccount's settings to a pod. `suffix` makes the token volume name unique. */
function withServiceAccount(pod: Pod, account: ServiceAccount, suffix: string): Pod {
  const spec = { ...pod.spec };
  if ((spec.imagePullSecrets ?? []).length === 0 && account.imagePullSecrets !== undefined) {
    spec.imagePullSecrets = account.imagePullSecrets;
  }
  const mounts = spec.automountServiceAccountToken ?? account.automountServiceAccountToken ?? true;
  if (!mounts) return { ...pod, spec };
  const present = (spec.volumes ?? []).find((volume) => volume.name.startsWith(VOLUME_PREFIX));
  const name = present?.name ?? `${VOLUME_PREFIX}${suffix}`;
  const mount: VolumeMount = { name, mountPath: MOUNT_PATH, readOnly: true };
  let isUsed = false;
  const mounted = <T extends Pick<Container, "volumeMounts">>(container: T): T => {
    // Skip containers that already mount a volume at this path.
    if ((container.volumeMounts ?? []).some((one) => one.mountPath === MOUNT_PATH)) return container;
    isUsed = true;
    return { ...container, volumeMounts: [...(container.volumeMounts ?? []), mount] };
  };
  spec.containers = (spec.containers ?? []).map(mounted);
  if (spec.initContainers !== undefined) spec.initContainers = spec.initContainers.map(mounted);
  if (isUsed && present === undefined) spec.volumes = [...(spec.volumes ?? []), accessVolume(name)];
  return { ...pod, spec };
}

function accessVolume(name: string): Volume {
  return {
    name,
    projected: {
      defaultMode: 0o644,
      sources: [
        { serviceAccountToken: { expirationSeconds: TOKEN_SECONDS, path: "token" } },
        { configMap: { name: ROOT_CA_CONFIGMAP, items: [{ key: "ca.crt", path: "ca.crt" }] } },
        {
          downwardAPI: {
            items: [{ path: "namespace", fieldRef: { apiVersion: "v1", fieldPath: "metadata.namespace" } }],
          },
        },
      ],
    },
  } as Volume;
}
