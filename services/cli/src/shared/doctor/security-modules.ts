/** What SELinux and AppArmor mean for a machine. */
import { existsSync, readFileSync } from "node:fs";
import { type CheckResult, ok, warn } from "./result.ts";

export interface SecurityModules {
  /** Undefined if it is disabled. */
  readonly selinux?: "enforcing" | "permissive" | undefined;
  /** Undefined if it is disabled, or if the machine runs no pods. */
  readonly appArmor?: { readonly hasParser: boolean; readonly confinesRunc: boolean } | undefined;
}

/** containerd uses AppArmor only if this file exists. */
const PARSER = "/sbin/apparmor_parser";
/** AppArmor 4, as of Ubuntu 24.04, has a profile for runc at this path. The pinned runc runs without one. */
const CONFINED_RUNC = "/usr/sbin/runc";

/** `runc` is the path of a node's runc, and undefined on a server. */
export function readSecurityModules(runc: string | undefined): SecurityModules {
  const read = (path: string): string | undefined => (existsSync(path) ? readFileSync(path, "utf8").trim() : undefined);
  const enforce = read("/sys/fs/selinux/enforce");
  const hasAppArmor = runc !== undefined && read("/sys/module/apparmor/parameters/enabled") === "Y";
  const confinesRunc = runc === CONFINED_RUNC && existsSync("/etc/apparmor.d/runc");
  return {
    selinux: enforce === undefined ? undefined : enforce === "1" ? "enforcing" : "permissive",
    appArmor: hasAppArmor ? { hasParser: existsSync(PARSER), confinesRunc } : undefined,
  };
}

/** `containerd` is its release. */
export function checkSecurityModules({ selinux, appArmor }: SecurityModules, containerd = ""): CheckResult[] {
  return [...(selinux ? [checkSelinux(selinux)] : []), ...(appArmor ? [checkAppArmor(appArmor, containerd)] : [])];
}

function checkSelinux(mode: string): CheckResult {
  if (mode === "permissive") return ok("SELinux", "permissive; it does not confine pods");
  const message = "enforcing, with which Trireme is not tested; pods get no labels, so it does not confine them";
  return warn("SELinux", message, "if a process or a pod fails, list the denials", "ausearch -m avc -ts recent");
}

function checkAppArmor({ hasParser, confinesRunc }: NonNullable<SecurityModules["appArmor"]>, containerd: string) {
  if (!hasParser) {
    const message = `${PARSER} is missing, so pods run without a profile, and those that name one fail`;
    return warn("AppArmor", message, "install the package apparmor, and restart the machine");
  }
  // The profile of older versions accepts no signal from a confined runc (containerd's pull request 10123).
  if (confinesRunc && containerd.localeCompare("1.7.16", "en", { numeric: true }) < 0) {
    const message = `${CONFINED_RUNC} has a profile, so containerd ${containerd} may be unable to stop containers`;
    return warn("AppArmor", message, "use the pinned runtime, or containerd 1.7.16 or newer");
  }
  return ok("AppArmor", "pods get containerd's default profile");
}
