/** The keys that reach into the node: devices, ulimits and sysctls. Pod Security decides whether a project may use them. */
import { ULIMITS, ULIMIT_NAMES, type Ulimit, type VolumeMount, formatUlimits, safeSysctls } from "@trireme/api";
import { BUSYBOX_IMAGE, DEVICES } from "@trireme/contracts";
import type { Value } from "../value.ts";
import { type Context, type Service, hasHostAccess } from "./context.ts";
import { literal } from "./environment.ts";
import { addVolume } from "./stored-files.ts";

/** The sysctls that nodes permit by default since Kubernetes 1.29. */
export const SAFE_SYSCTLS = safeSysctls(29);
/**
 * The sysctls that apply only to the pod's own namespaces. Docker rejects all others. A name has no empty part, since
 * busybox turns `net.//.kernel` into the path `net/../kernel`.
 */
const NAMESPACED =
  /^(?:(?:net|fs\.mqueue)\.[\w-]+(?:[./][\w-]+)*|kernel\.(?:msg(?:max|mnb|mni)|sem|shm(?:all|max|mni|_rmid_forced)))$/;

/** Returns the mounts for the key `devices`. */
export function deviceMounts({ isPortable }: Context, service: Service): VolumeMount[] {
  const { name, note, pod, source } = service;
  const devices = source.list("devices").flatMap((item) => {
    const [path = "", ...rest] = item.require("source").text.split(":");
    if (!path.startsWith("/")) {
      item.fail(
        `${path} is a CDI device, which the nodes cannot provide`,
        "list the device's files under /dev instead",
      );
    }
    if (!hasHostAccess(service, "devices", path, item)) return [];
    const mountPath = item.given("target")?.text ?? rest.find((part) => part.startsWith("/")) ?? path;
    const permissions = item.given("permissions")?.text ?? rest.find((part) => !part.startsWith("/")) ?? "rwm";
    if (!/^[rwm]{1,3}$/.test(permissions)) item.with(permissions).invalid("permissions such as rwm");
    return { path, mountPath, permissions };
  });
  if (devices.length === 0) return [];
  pod.annotations[DEVICES + name] = devices.map(({ mountPath, permissions }) => `${mountPath}:${permissions}`).join();
  if (isPortable && !source.isTrue("privileged")) {
    note("devices", "adapted", "devices of the node on Trireme; other clusters also need privileged");
  }
  return devices.map(({ mountPath, path }) => ({ name: addVolume(pod, path, { hostPath: { path } }), mountPath }));
}

export function ulimitsOf(source: Value): Ulimit[] {
  const amount = (value: Value): number => {
    const number = value.integer(-1, Number.MAX_VALUE);
    return number === -1 || number >= 1e15 ? Infinity : number;
  };
  return source.entries("ulimits").map(([name, value]) => {
    if (!ULIMIT_NAMES.includes(name)) value.fail("unknown limit", `use one of ${ULIMIT_NAMES.join(", ")}`, "key");
    const [soft = 0, hard = 0] = ["soft", "hard"].map((key) => amount(value.require(key)));
    if (soft > hard) value.fail("the soft limit exceeds the hard limit", "lower soft, or raise hard");
    return { name, soft, hard };
  });
}

/** Converts `ulimits` and `sysctls`. The pod's namespaces and other init containers must have been converted. */
export function convertKernelSettings({ isPortable }: Context, service: Service): void {
  const { name, note, pod, source } = service;
  const limits = ulimitsOf(source);
  if (limits.length > 0) pod.annotations[ULIMITS + name] = formatUlimits(limits);
  if (limits.length > 0 && isPortable) note("ulimits", "adapted", "only Trireme applies them");

  const unsafe: string[] = [];
  for (const [key, value] of source.entries("sysctls")) {
    if (!NAMESPACED.test(key) || (key.startsWith("net.") ? pod.spec.hostNetwork : pod.spec.hostIPC)) {
      value.fail(
        `${key} would change the whole machine`,
        `remove it, and run \`sysctl -w ${key}=${value.text}\` there`,
      );
    }
    if (SAFE_SYSCTLS.has(key))
      ((pod.spec.securityContext ??= {}).sysctls ??= []).push({ name: key, value: value.text });
    else if (hasHostAccess(service, "sysctls", `the unsafe sysctl ${key}`, value)) {
      note("sysctls", "adapted", `a privileged init container sets ${key} for the pod`, value);
      unsafe.push(literal(`${key}=${value.text}`));
    }
  }
  if (unsafe.length === 0) return;
  // The field `sysctls` would need a setting of the cluster for each of them.
  (pod.spec.initContainers ??= []).push({
    name: `sysctls-${name}`,
    image: BUSYBOX_IMAGE,
    command: ["/bin/busybox", "sysctl", "-w", ...unsafe],
    securityContext: { privileged: true },
  });
}
