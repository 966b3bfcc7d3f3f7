import { type Container, PIDS_LIMIT } from "@trireme/api";
import { RUN_AS_USERNAME } from "@trireme/contracts";
import { type Context, type Service, assign, hasHostAccess } from "./context.ts";

type SecurityContext = NonNullable<Container["securityContext"]>;

/** User and group names that have the same ID in all common images. */
const IDS = new Map([
  ["root", 0],
  ["nobody", 65_534],
  ["nogroup", 65_534],
]);

const idOf = (name: string): number | undefined => (/^[+-]?\d+$/.test(name) ? Number(name) : IDS.get(name));

/** Converts users, privileges and shared namespaces. */
export function convertSecurity(context: Context, service: Service): void {
  const { container, note, pod, source } = service;
  const [add, drop] = ["cap_add", "cap_drop"].map((key) =>
    source.list(key).map(({ text }) => text.toUpperCase().replace(/^CAP_/, "")),
  );
  const security = assign(userOf(context, service), {
    privileged: source.isTrue("privileged") || undefined,
    readOnlyRootFilesystem: source.isTrue("read_only") || undefined,
    capabilities: assign<{ add?: string[]; drop?: string[] }>({}, { add, drop }),
  });
  for (const item of source.list("security_opt")) {
    const option = item.text.replace("=", ":");
    if (option === "seccomp:unconfined") security.seccompProfile = { type: "Unconfined" };
    else if (option === "apparmor:unconfined") security.appArmorProfile = { type: "Unconfined" };
    else if (/^no-new-privileges(?::(?:1|t|true))?$/i.test(option) && !security.privileged) {
      security.allowPrivilegeEscalation = false;
    } else if (option !== "no-new-privileges:false")
      note("security_opt", "ignored", `${item.text} has no equivalent for this container`, item);
  }
  assign(container, { securityContext: security });

  for (const item of source.list("group_add")) {
    const id = idOf(item.text);
    if (id === undefined) note("group_add", "ignored", `${item.text}: groups must be numeric`, item);
    else ((pod.spec.securityContext ??= {}).supplementalGroups ??= []).push(id);
  }
  convertPidsLimit(context, service);
  convertNamespaces(context, service);
}

function convertPidsLimit({ isPortable }: Context, { name, note, pod, source }: Service): void {
  const key = source.given("deploy.resources.limits.pids") ? "deploy.resources.limits.pids" : "pids_limit";
  const limit = source.given(key)?.integer(-1) ?? 0;
  if (limit <= 0) return;
  pod.annotations[PIDS_LIMIT + name] = String(limit);
  if (isPortable) note(key, "ignored", "only Trireme applies it; other clusters have one limit for all pods");
}

function userOf({ isPortable }: Context, { name, note, pod, source }: Service): SecurityContext {
  const [user = "", group = ""] = source.get("user")?.text.split(":") ?? [];
  const runAsUser = idOf(user);
  const runAsGroup = idOf(group);
  if (user !== "" && runAsUser === undefined) {
    pod.annotations[RUN_AS_USERNAME + name] = user;
    if (isPortable) note("user", "ignored", `only Trireme resolves the name ${user}; other clusters need a numeric ID`);
  }
  if (group !== "" && group !== user && runAsGroup === undefined) {
    note("user", "ignored", `the group ${group} is not numeric; the user's primary group applies`);
  }
  return assign<SecurityContext>({}, { runAsUser, runAsGroup });
}

function convertNamespaces({ services }: Context, service: Service): void {
  const { note, pod, source } = service;
  for (const [key, field] of [
    ["pid", "hostPID"],
    ["ipc", "hostIPC"],
  ] as const) {
    const mode = source.given(key)?.text;
    const other = mode?.split(":")[1];
    if (mode === "host" && hasHostAccess(service, key, `the ${key} namespace`)) pod.spec[field] = true;
    if (other === undefined) continue;
    if (services.get(other)?.pod !== pod) note(key, "ignored", `it also needs network_mode: service:${other}`);
    else if (key === "pid") pod.spec.shareProcessNamespace = true;
  }
  if (source.isTrue("init") && !pod.spec.hostPID) pod.spec.shareProcessNamespace = true;
}
