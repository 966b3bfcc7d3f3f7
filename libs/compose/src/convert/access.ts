/** What a project takes from outside its folder and its containers: a list to announce, and what the cluster lacks. */
import { formatUlimits, raisesHardLimit } from "@trireme/api";
import type { HostAccess } from "../conversion.ts";
import { isWithin, resolvePath } from "../files.ts";
import type { Value } from "../value.ts";
import { boundPath, isNodePath } from "./storage/bind-sources.ts";
import type { Context, Service } from "./context.ts";
import { SAFE_SYSCTLS, ulimitsOf } from "./host.ts";
import { buildContext, locationOf } from "./images.ts";

/** `read` are the files that the conversion has read, which includes the targets of links within mounted folders. */
export function accessOf(context: Context, read: Iterable<string>): HostAccess[] {
  const { project } = context;
  const { directory, files, root, services } = project;
  const real = (path: string): string => files.realPath?.(path) ?? path;
  const folder = real(directory);
  const found: HostAccess[] = [];
  const listed: string[] = [];
  const addPath = (subject: string, verb: string, path: string): void => {
    const target = real(path);
    if (isWithin(target, folder)) return;
    const link = isWithin(path, directory) ? ` (through the link .${path.slice(directory.length)})` : "";
    found.push({ subject, action: `${verb} ${target}${link}` });
    listed.push(target);
  };
  for (const [key, source] of services) {
    for (const action of privilegesOf(source)) found.push({ subject: key, action });
    for (const mount of source.list("volumes")) {
      const path = boundPath(context, mount)?.path();
      if (path === undefined) continue;
      // As in Docker, the image fills an empty named volume, even if its mount is read-only.
      const mayFill = mount.get("type")?.text === "volume" && !mount.isTrue("volume.nocopy");
      addPath(key, !mount.isTrue("read_only") ? "reads and writes" : mayFill ? "reads and may fill" : "reads", path);
    }
    for (const rule of source.list("develop.watch")) {
      const path = rule.get("action")?.text.startsWith("sync") ? rule.given("path") : undefined;
      if (path) addPath(key, "lets `tri watch` copy", path.path());
    }
    for (const path of buildPaths(source)) addPath(key, "builds from", path);
    const uses = (section: string): Value[] => [...source.list(section), ...source.list(`build.${section}`)];
    for (const section of ["configs", "secrets"]) {
      for (const item of uses(section)) {
        const file = root
          .get(section)
          ?.fields.get(item.get("source")?.text ?? "")
          ?.given("file");
        if (file) addPath(key, "reads", file.path());
      }
    }
  }
  for (const { nfs } of context.claims.values())
    if (nfs) found.push({ subject: "the project", action: `mounts the NFS export ${nfs.address}` });
  for (const path of [...project.reads, ...read]) {
    if (!listed.some((one) => isWithin(real(path), one))) addPath("the project", "reads", path);
  }
  return [...new Map(found.map((one) => [`${one.subject} ${one.action}`, one])).values()];
}

function buildPaths(source: Value): string[] {
  const context = buildContext(source);
  const others = [
    ...source.entries("build.additional_contexts").map(([, value]) => locationOf(value)),
    ...source.entries("build.ssh").map(([, value]) => value.text && value.path()),
  ].filter((location) => location.startsWith("/"));
  if (!context?.startsWith("/")) return others;
  const dockerfile = source.given("build.dockerfile")?.text;
  return [context, ...(dockerfile === undefined ? [] : [resolvePath(context, dockerfile)]), ...others];
}

function privilegesOf(source: Value): string[] {
  const each = (verb: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${verb} ${names.join(", ")}`];
  const texts = (key: string): string[] => source.list(key).map(({ text }) => text);
  const network = source.given("build.network")?.text ?? "default";
  const namespaces = Object.entries({ network_mode: "network", pid: "processes", ipc: "IPC" });
  return [
    ...(source.isTrue("privileged") ? ["is privileged, which equals root on its node"] : []),
    ...each("adds the capabilities", texts("cap_add")),
    ...each(
      "shares the node's",
      namespaces.flatMap(([key, name]) => (source.get(key)?.text === "host" ? name : [])),
    ),
    ...each(
      "uses the devices",
      source.list("devices").map((item) => item.require("source").text.split(":")[0]!),
    ),
    ...each(
      "runs with",
      texts("security_opt").filter((text) => text.endsWith("unconfined")),
    ),
    ...each(
      "sets the sysctls",
      source.entries("sysctls").flatMap(([name]) => (SAFE_SYSCTLS.has(name) ? [] : name)),
    ),
    ...each(
      "raises the limits",
      ulimitsOf(source).flatMap((limit) => (raisesHardLimit(limit) ? formatUlimits([limit]) : [])),
    ),
    ...(["default", "none"].includes(network) ? [] : [`builds on the network ${network}`]),
    ...(source.entries("build.ssh").length > 0 ? ["builds with your SSH keys"] : []),
  ];
}

const NO_SOCKET = "the cluster has no Docker socket";
const WITHOUT_SOCKET = "remove it if the service works without it, or else remove the service";
const NO_GPUS = [
  "the nodes cannot assign GPUs",
  "remove this key to run on the CPU; for an Intel or AMD GPU, also list its files under `devices`, such as /dev/dri",
] as const;
const NO_ENGINE = [
  "it needs the Docker engine",
  "run its server as a service with an image, and remove this key",
] as const;

/** The cause and the fix, by key. */
const ESSENTIAL_KEYS: Readonly<Record<string, readonly [string, string]>> = {
  gpus: NO_GPUS,
  "deploy.resources.reservations.devices": NO_GPUS,
  models: NO_ENGINE,
  provider: NO_ENGINE,
  pre_start: [
    "these commands would not run",
    "move them to a service of their own, and add that to depends_on with service_completed_successfully",
  ],
};

/** Throws a ComposeError if the cluster cannot provide something that the service needs for its job. */
export function checkEssentialKeys(context: Context, { source }: Service): void {
  for (const [key, [message, fix]] of Object.entries(ESSENTIAL_KEYS)) {
    const value = source.given(key);
    if (value && (value.type === "scalar" || value.items.length + value.fields.size > 0))
      value.fail(message, fix, "key");
  }
  if (source.isTrue("use_api_socket")) source.require("use_api_socket").fail(NO_SOCKET, WITHOUT_SOCKET, "key");
  for (const mount of source.list("volumes")) {
    if (mount.get("type")?.text === "image")
      mount.fail("the nodes cannot mount an image", "copy its files into the service's image, or into a volume");
    if (boundPath(context, mount)?.path().endsWith("/docker.sock") && !source.isTrue("x-trireme.host_access")) {
      const fix = `${WITHOUT_SOCKET}; if Docker runs on each node, "x-trireme: { host_access: true }" mounts its socket`;
      mount.fail(NO_SOCKET, fix);
    }
  }
  // The traffic of the service would bypass the other container, which is often a VPN.
  for (const value of [source.get("network_mode"), ...source.list("volumes_from")]) {
    if (value?.text.startsWith("container:"))
      value.fail("it names a container outside the project", "add that container to this file, and name its service");
  }
}

/** Throws a ComposeError if a service of a sent project needs the client's machine. */
export function checkSentKeys(context: Context, service: Service): void {
  const { source } = service;
  if (source.given("image") === undefined)
    source
      .get("build")
      ?.fail("the cluster builds no image", "push the image and name it with `image`, or use `tri up`", "key");
  for (const mount of source.list("volumes")) {
    const path = boundPath(context, mount);
    if (path === undefined || isNodePath(context, service, path)) continue;
    if (!mount.isTrue("read_only"))
      mount.fail(
        `${path.text} of the client's machine cannot be written`,
        "add :ro to mount a copy, use a named volume for data, or use `tri up`",
      );
    if (context.project.files.stat(path.path()) === undefined)
      mount.fail(
        `${path.text} is not among the files that were sent`,
        "add it to `files`, or mount a path of the node with x-trireme.host_access",
      );
  }
}
