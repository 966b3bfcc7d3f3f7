import type { ChildProcess } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { writeIfChanged } from "@trireme/machine";
import { runProgram, startProgram } from "@trireme/system";
import type { ClusterPlan, ClusterShape } from "../local/cluster-plan.ts";
import { loopbackPortOf } from "../local/network/uplink-plan.ts";
import { writeShape } from "../local/state.ts";

/** Paths in the container. */
export const INSIDE = {
  state: "/var/lib/trireme",
  bundles: "/opt/trireme/.build",
  runtime: "/opt/trireme/runtime",
  docker: "/run/docker",
} as const;

/** Runs main.ts in the container. */
export const GUEST = ["node", `${INSIDE.bundles}/docker.mjs`] as const;

/** The files of the cluster's folder that clients need. */
export const CLIENT_FILES = ["admin.kubeconfig", "pki/ca.crt", "pki/node-ca.crt", "pki/admin.crt", "pki/admin.key"];

const SPEC_LABEL = "dev.trireme.spec";

/** Returns the name of the container, its volume and its image. Users of one engine have different state folders. */
export function containerOf({ name, dir, shape }: Pick<ClusterPlan, "name" | "dir"> & Partial<ClusterPlan>): string {
  return shape?.container ?? `trireme-${name}-${hash("sha256", dir).slice(0, 8)}`;
}

/** Runs a command of Docker and returns the lines of its output. */
export async function docker(...args: string[]): Promise<string[]> {
  return (await runProgram(["docker", ...args])).split("\n").filter((line) => line !== "");
}

/** Returns undefined if the container does not exist. */
export async function inspectContainer(plan: ClusterPlan): Promise<{ isRunning: boolean; spec: string } | undefined> {
  const format = `--format={{.State}} {{.Label "${SPEC_LABEL}"}}`;
  const [line] = await docker("ps", "--all", `--filter=name=^/?${containerOf(plan)}$`, format);
  const [state, spec = ""] = line?.split(" ") ?? [];
  return state === undefined ? undefined : { isRunning: state === "running", spec };
}

/** Returns the options of `docker run`. `spec` identifies what the container is made from. */
export function runOptions(name: string, spec: string, shared: readonly string[]): string[] {
  // The value of --mount is a line of CSV.
  const field = (key: string, path: string): string => `"${key}=${path.replaceAll('"', '""')}"`;
  return [
    ...["--detach", `--name=${name}`, `--hostname=${name}`, `--label=${SPEC_LABEL}=${spec}`],
    ...["--privileged", "--cgroupns=private"],
    // Otherwise the container would route the packets of its neighbours into the cluster.
    "--sysctl=net.ipv4.ip_forward=0",
    // A node must not create a folder that is not shared: its data would be lost with the container.
    "--read-only",
    ...["/run", "/tmp", "/var/lib/cni"].filter((path) => !shared.includes(path)).map((path) => `--tmpfs=${path}:exec`),
    `--volume=${name}:${INSIDE.state}`,
    // The programs write caches beside their bundles.
    `--volume=${INSIDE.bundles}`,
    `--env=DOCKER_CONFIG=${INSIDE.docker}`,
    ...shared.map((path) => `--mount=type=bind,${field("source", path)},${field("target", path)}`),
  ];
}

/** Returns the names of the proxy variables that are set. The container cannot reach this machine's loopback. */
export function proxyVariables(env = process.env): { usable: string[]; onLoopback: string[] } {
  const names = Object.keys(env).filter((name) => /^(?:https?|no)_proxy$/i.test(name) && env[name]);
  const onLoopback = names.filter((name) => /^http/i.test(name) && loopbackPortOf(env[name]!) !== undefined);
  return { usable: names.filter((name) => !onLoopback.includes(name)), onLoopback };
}

const PASSED = /^(?:TRIREME_(?:OFFLINE|PROGRESS|VERBOSE|DEBUG)|NO_COLOR|RESTIC_PASSWORD|AWS_\w+)$/;

/** Returns a `docker exec` command. Variables are passed by name, because other users can read arguments. */
export function execCommand(plan: ClusterPlan, command: readonly string[], options: readonly string[] = []): string[] {
  const names = [...Object.keys(process.env).filter((name) => PASSED.test(name)), ...proxyVariables().usable];
  const variables = [...names, `TRIREME_CLUSTER=${plan.name}`].map((variable) => `--env=${variable}`);
  return ["docker", "exec", ...variables, ...options, containerOf(plan), ...command];
}

/** Runs a command with the streams of this process, or with `input`. Returns its exit code. */
export async function runAttached(command: readonly string[], input?: string): Promise<number> {
  const child: ChildProcess = startProgram(command, {
    stdio: [input === undefined ? "inherit" : "pipe", "inherit", "inherit"],
  });
  // The input stays open: its end shows that this process has exited. The exit code reports an unread input.
  child.stdin?.on("error", () => undefined).write(`${input}\n`);
  const [code] = (await once(child, "close")) as [number | null];
  return code ?? 1;
}

/** Copies the shape and the administrator's credentials from the container, which has the originals. */
export async function copyClientFiles(plan: ClusterPlan): Promise<void> {
  const text = await runProgram(execCommand(plan, [...GUEST, "export", plan.name]));
  const { shape, files } = JSON.parse(text) as { shape: ClusterShape; files: string[] };
  for (const [i, file] of CLIENT_FILES.entries()) writeIfChanged(`${plan.dir}/${file}`, files[i]!);
  writeShape({ ...shape, name: plan.name, driver: "docker", container: plan.shape.container });
}
