/** Restricted level of the Pod Security Standards: hardening beyond the baseline. */
import { containersOf } from "../groups/core/pods/containers.ts";
import type { Volume } from "../kinds.ts";
import { hasUserNamespace, isManagedProfile, procMount, seccompProfile } from "./baseline.ts";
import {
  type Check,
  type CheckPod,
  type PodLike,
  type Violation,
  containerList,
  containersThat,
  distinct,
  plural,
  quoted,
  setters,
} from "./check.ts";

function allowPrivilegeEscalation(pod: PodLike): Violation | undefined {
  const bad = containersThat(pod, (one) => one.securityContext?.allowPrivilegeEscalation !== false);
  if (bad.length === 0) return undefined;
  const detail = `${containerList(bad)} must set securityContext.allowPrivilegeEscalation=false`;
  return { reason: "allowPrivilegeEscalation != false", detail };
}

function capabilities(pod: PodLike): Violation | undefined {
  const isBad = (name: string): boolean => name !== "NET_BIND_SERVICE";
  const keeping = containersThat(pod, (one) => !(one.securityContext?.capabilities?.drop ?? []).includes("ALL"));
  const adding = containersThat(pod, (one) => (one.securityContext?.capabilities?.add ?? []).some(isBad));
  const added = containersOf(pod).flatMap((one) => one.securityContext?.capabilities?.add ?? []);
  const details: string[] = [];
  if (keeping.length > 0) {
    details.push(`${containerList(keeping)} must set securityContext.capabilities.drop=["ALL"]`);
  }
  if (adding.length > 0) {
    const names = quoted(distinct(added.filter(isBad)));
    details.push(`${containerList(adding)} must not include ${names} in securityContext.capabilities.add`);
  }
  return details.length === 0 ? undefined : { reason: "unrestricted capabilities", detail: details.join("; ") };
}

const ALLOWED_VOLUMES = [
  "configMap",
  "csi",
  "downwardAPI",
  "emptyDir",
  "ephemeral",
  "image",
  "persistentVolumeClaim",
  "projected",
  "secret",
] as const satisfies readonly (keyof Volume)[];

function restrictedVolumes({ spec }: PodLike): Violation | undefined {
  const bad = (spec.volumes ?? []).filter((volume) => ALLOWED_VOLUMES.every((type) => volume[type] === undefined));
  if (bad.length === 0) return undefined;
  const types = distinct(bad.map((volume) => Object.keys(volume).find((key) => key !== "name") ?? "unknown"));
  const uses = `${plural(bad.length, "uses", "use")} ${plural(types.length, "restricted volume type")}`;
  const names = `${plural(bad.length, "volume")} ${quoted(bad.map((volume) => volume.name))}`;
  return { reason: "restricted volume types", detail: `${names} ${uses} ${quoted(types)}` };
}

function runAsNonRoot(pod: PodLike): Violation | undefined {
  const reason = "runAsNonRoot != true";
  const own = pod.spec.securityContext?.runAsNonRoot;
  const by = setters(
    own === false,
    containersThat(pod, (one) => one.securityContext?.runAsNonRoot === false),
  );
  if (by !== undefined) return { reason, detail: `${by} must not set securityContext.runAsNonRoot=false` };
  if (own === true) return undefined;
  const silent = containersThat(pod, (one) => one.securityContext?.runAsNonRoot === undefined);
  if (silent.length === 0) return undefined;
  return { reason, detail: `pod or ${containerList(silent)} must set securityContext.runAsNonRoot=true` };
}

function runAsUser(pod: PodLike): Violation | undefined {
  const bad = containersThat(pod, (one) => one.securityContext?.runAsUser === 0);
  const by = setters(pod.spec.securityContext?.runAsUser === 0, bad);
  return by === undefined ? undefined : { reason: "runAsUser=0", detail: `${by} must not set runAsUser=0` };
}

function seccompRequired(pod: PodLike): Violation | undefined {
  const forbidden = seccompProfile(pod);
  if (forbidden !== undefined) return forbidden;
  if (isManagedProfile(pod.spec.securityContext?.seccompProfile?.type ?? "")) return undefined;
  const silent = containersThat(pod, (one) => one.securityContext?.seccompProfile === undefined);
  if (silent.length === 0) return undefined;
  const wanted = 'must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"';
  return { reason: "seccompProfile", detail: `pod or ${containerList(silent)} ${wanted}` };
}

/** Wraps a Linux-only check so that it skips Windows pods. This is safe because agents refuse to run such pods. */
const onLinux =
  (check: CheckPod): CheckPod =>
  (pod) =>
    pod.spec.os?.name === "windows" ? undefined : check(pod);

const withHostUsers =
  (check: CheckPod): CheckPod =>
  (pod) =>
    hasUserNamespace(pod) ? undefined : check(pod);

/** Additional checks for the restricted level, in the order in which Kubernetes reports violations. */
export const RESTRICTED: readonly Check[] = [
  {
    id: "allowPrivilegeEscalation",
    versions: [
      { since: 8, check: allowPrivilegeEscalation },
      { since: 25, check: onLinux(allowPrivilegeEscalation) },
    ],
  },
  {
    id: "capabilities_restricted",
    versions: [
      { since: 22, check: capabilities },
      { since: 25, check: onLinux(capabilities) },
    ],
    overrides: "capabilities_baseline",
  },
  { id: "procMount_restricted", versions: [{ since: 35, check: procMount }], overrides: "procMount" },
  { id: "restrictedVolumes", versions: [{ since: 0, check: restrictedVolumes }], overrides: "hostPathVolumes" },
  {
    id: "runAsNonRoot",
    versions: [
      { since: 0, check: runAsNonRoot },
      { since: 35, check: withHostUsers(runAsNonRoot) },
    ],
  },
  {
    id: "runAsUser",
    versions: [
      { since: 23, check: runAsUser },
      { since: 35, check: withHostUsers(runAsUser) },
    ],
  },
  {
    id: "seccompProfile_restricted",
    versions: [
      { since: 19, check: seccompRequired },
      { since: 25, check: onLinux(seccompRequired) },
    ],
    overrides: "seccompProfile_baseline",
  },
];
