import type { Problems } from "../../../../values/field-error.ts";
import { dnsSubdomainProblems } from "../../../../values/names.ts";
import type {
  AppArmorProfile,
  Container,
  EphemeralContainer,
  SeccompProfile,
  WindowsSecurityContextOptions,
} from "../container-schema.ts";
import type { PodSpec, Sysctl } from "../schema.ts";
import { validateId, validateRelativePath } from "./container.ts";
import { containersOf } from "./references.ts";

/** Maximum length of a sysctl name, as in Kubernetes. */
const MAX_SYSCTL_NAME = 253;
const SYSCTL_SEGMENT = /^[a-z0-9](?:[-_a-z0-9]*[a-z0-9])?$/;
const SYSCTL_FORMAT = "^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$";

/** Validates the security settings of a pod and its containers. */
export function validateSecurity(spec: PodSpec, path: string, problems: Problems): void {
  const { securityContext: context = {} } = spec;
  const at = `${path}.securityContext`;
  for (const key of ["runAsUser", "runAsGroup", "fsGroup"] as const) validateId(context[key], `${at}.${key}`, problems);
  for (const [index, group] of (context.supplementalGroups ?? []).entries()) {
    validateId(group, `${at}.supplementalGroups[${index}]`, problems);
  }
  validateSysctls(context.sysctls ?? [], spec, `${at}.sysctls`, problems);
  validateProfile(context.seccompProfile, "seccomp", `${at}.seccompProfile`, problems);
  validateProfile(context.appArmorProfile, "AppArmor", `${at}.appArmorProfile`, problems);
  if (spec.shareProcessNamespace === true && spec.hostPID === true) {
    const message = "ShareProcessNamespace and HostPID cannot both be enabled";
    problems.invalid(`${at}.shareProcessNamespace`, true, message);
  }
  if (spec.hostUsers === false) {
    for (const key of ["hostNetwork", "hostPID", "hostIPC"] as const) {
      if (spec[key] === true) problems.forbidden(`${path}.${key}`, "when `hostUsers` is false");
    }
  }
  validatePlatform(context, spec, at, problems);
  for (const [where, container] of containersOf(spec, path))
    validateContainerSecurity(container, spec, where, problems);
}

/** The fields of security contexts that apply to Windows pods. */
const WINDOWS_FIELDS = new Set(["runAsNonRoot", "windowsOptions"]);

/** Validates the Windows options of a security context, and that its fields match `spec.os`. */
function validatePlatform(
  context: { windowsOptions?: WindowsSecurityContextOptions },
  { os, hostNetwork }: PodSpec,
  path: string,
  problems: Problems,
): void {
  for (const key of os?.name === "windows" ? Object.keys(context) : []) {
    if (!WINDOWS_FIELDS.has(key)) problems.forbidden(`${path}.${key}`, "cannot be set for a windows pod");
  }
  if (context.windowsOptions === undefined) return;
  const at = `${path}.windowsOptions`;
  const { gmsaCredentialSpecName: name, runAsUserName: user, hostProcess } = context.windowsOptions;
  if (os?.name === "linux") problems.forbidden(at, "windows options cannot be set for a linux pod");
  if (name !== undefined) problems.each(`${at}.gmsaCredentialSpecName`, name, dnsSubdomainProblems(name));
  if (user !== undefined && !/^(?:[^\\]+\\)?[^"/\\:;|=,+*?<>@[\]]{1,104}$/.test(user)) {
    problems.invalid(`${at}.runAsUserName`, user, "must be a Windows user name, as USER or DOMAIN\\USER");
  }
  if (hostProcess && !hostNetwork) problems.invalid(`${at}.hostProcess`, true, "requires hostNetwork to be true");
}

export function validateContainerSecurity(
  { securityContext }: Container | EphemeralContainer,
  spec: PodSpec,
  path: string,
  problems: Problems,
): void {
  const at = `${path}.securityContext`;
  validateProfile(securityContext?.seccompProfile, "seccomp", `${at}.seccompProfile`, problems);
  validateProfile(securityContext?.appArmorProfile, "AppArmor", `${at}.appArmorProfile`, problems);
  validatePlatform(securityContext ?? {}, spec, at, problems);
  if (securityContext?.procMount === "Unmasked" && spec.hostUsers !== false) {
    problems.invalid(`${at}.procMount`, "Unmasked", "`hostUsers` must be false to use `Unmasked`");
  }
  const added = securityContext?.capabilities?.add ?? [];
  // As in Kubernetes, only the spelling CAP_SYS_ADMIN is rejected, not SYS_ADMIN. Published charts rely on this.
  if (securityContext?.allowPrivilegeEscalation === false && added.includes("CAP_SYS_ADMIN")) {
    const message = "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN";
    problems.invalid(at, securityContext, message);
  }
}

function validateSysctls(sysctls: readonly Sysctl[], spec: PodSpec, path: string, problems: Problems): void {
  const names = new Set<string>();
  for (const [index, { name }] of sysctls.entries()) {
    const at = `${path}[${index}].name`;
    if (!name) continue;
    if (!isSysctlName(name)) {
      problems.invalid(at, name, `must have at most ${MAX_SYSCTL_NAME} characters and match regex ${SYSCTL_FORMAT}`);
    } else if (names.has(name)) problems.duplicate(at, name);
    else if (spec.hostNetwork === true && /^net[./]/.test(name)) {
      problems.invalid(at, name, "may not be specified when 'hostNetwork' is true");
    } else if (spec.hostIPC === true && /^(?:kernel[./](?:shm|msg|sem)|fs[./]mqueue[./])/.test(name)) {
      problems.invalid(at, name, "may not be specified when 'hostIPC' is true");
    }
    names.add(name);
  }
}

function isSysctlName(name: string): boolean {
  return name.length <= MAX_SYSCTL_NAME && name.split(/[./]/).every((segment) => SYSCTL_SEGMENT.test(segment));
}

/** Validates a seccomp or AppArmor profile. `localhostProfile` may be set only if the type is `Localhost`. */
function validateProfile(
  profile: SeccompProfile | AppArmorProfile | undefined,
  what: "seccomp" | "AppArmor",
  path: string,
  problems: Problems,
): void {
  if (profile === undefined) return;
  const { type, localhostProfile: name } = profile;
  const at = `${path}.localhostProfile`;
  if (type === "Localhost") {
    if (name === undefined || name.trim() === "") {
      problems.required(at, `must be set when ${what} type is Localhost`);
    } else if (what === "AppArmor") {
      if (name !== name.trim()) problems.invalid(at, name, "must not be padded with whitespace");
    } else {
      validateRelativePath(name, at, problems);
    }
  } else if (name !== undefined) {
    problems.invalid(at, name, `can only be set when ${what} type is Localhost`);
  }
}
