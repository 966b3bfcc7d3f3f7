/** Converts security contexts to CRI. Pure. */
import {
  type AppArmorProfile,
  type Container,
  type Pod,
  type SELinuxOptions,
  type SeccompProfile,
  safeSysctls,
} from "@trireme/api";
import { KUBERNETES_MINOR } from "@trireme/base";
import type { DeepPartial, SecurityProfile } from "@trireme/cri";
import { SecurityProfile_ProfileType as ProfileType } from "@trireme/cri";
import type { ClusterSettings } from "@trireme/contracts";
import type { Rejection } from "../facts.ts";

/** Directory for Localhost seccomp profiles, the same as kubelet's. */
const SECCOMP_ROOT = "/var/lib/kubelet/seccomp";

/** The runtime's default profile. */
export const RUNTIME_DEFAULT: DeepPartial<SecurityProfile> = {
  profileType: ProfileType.RuntimeDefault,
  localhostRef: "",
};

const SAFE_SYSCTLS = safeSysctls(KUBERNETES_MINOR);

/** Converts a sysctl name such as `net/ipv4/conf/eth0.1/x` to dot-separated form. */
function sysctlName(name: string): string {
  return /^[^./]*\//.test(name) ? name.replaceAll(/[./]/g, (sign) => (sign === "/" ? "." : "/")) : name;
}

/** Returns a pod's sysctls, keyed by dot-separated name. */
export function sysctlsOf({ spec }: Pod): Record<string, string> {
  return Object.fromEntries((spec.securityContext?.sysctls ?? []).map(({ name, value }) => [sysctlName(name), value]));
}

/**
 * Returns a rejection if the pod needs a feature that no node supports. `allowed` lists the permitted unsafe sysctls,
 * as names or prefixes ending in `*`.
 */
export function unsupported(pod: Pod, allowed: readonly string[]): Rejection | undefined {
  const { os } = pod.spec;
  if (os !== undefined && os.name !== "linux") {
    return { reason: "PodOSNotSupported", message: "Failed to admit pod as the OS field doesn't match node OS" };
  }
  const isAllowed = (name: string): boolean =>
    SAFE_SYSCTLS.has(name) ||
    allowed.some((one) => (one.endsWith("*") ? name.startsWith(one.slice(0, -1)) : name === one));
  const unsafe = Object.keys(sysctlsOf(pod)).find((name) => !isAllowed(name));
  if (unsafe === undefined) return undefined;
  return { reason: "SysctlForbidden", message: `forbidden sysctl: "${unsafe}" not allowlisted` };
}

/** Returns a container's effective security profiles and SELinux labels. Container values override pod values. */
export function containerSecurity(
  pod: Pod,
  { securityContext: own }: Container,
  seccompDefault: ClusterSettings["pods.seccomp-default"],
): {
  seccomp: DeepPartial<SecurityProfile>;
  apparmor?: DeepPartial<SecurityProfile>;
  selinuxOptions?: Required<SELinuxOptions>;
} {
  const shared = pod.spec.securityContext;
  const apparmor = own?.appArmorProfile ?? shared?.appArmorProfile;
  const selinux = own?.seLinuxOptions ?? shared?.seLinuxOptions;
  return {
    seccomp: profileOf(own?.seccompProfile ?? shared?.seccompProfile ?? { type: seccompDefault }, `${SECCOMP_ROOT}/`),
    ...(apparmor === undefined ? {} : { apparmor: profileOf(apparmor, "") }),
    ...(selinux === undefined ? {} : { selinuxOptions: selinuxOf(selinux) }),
  };
}

function profileOf(
  { type, localhostProfile }: SeccompProfile | AppArmorProfile,
  root: string,
): DeepPartial<SecurityProfile> {
  switch (type) {
    case "RuntimeDefault":
      return RUNTIME_DEFAULT;
    case "Localhost":
      return { profileType: ProfileType.Localhost, localhostRef: `${root}${localhostProfile ?? ""}` };
    default:
      return { profileType: ProfileType.Unconfined, localhostRef: "" };
  }
}

/** Converts SELinux options to CRI. */
export function selinuxOf({ user = "", role = "", type = "", level = "" }: SELinuxOptions): Required<SELinuxOptions> {
  return { user, role, type, level };
}
