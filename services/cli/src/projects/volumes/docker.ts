/**
 * The volumes and containers of the selected Docker engine. Data passes through `docker cp` and a container that never
 * starts, which needs neither root nor an image, and also works if the engine runs in a virtual machine.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { Readable } from "node:stream";
import { errorFrom } from "@trireme/base";
import { isWithin } from "@trireme/compose";
import { startProgram, tryProgram, tryProgramSync } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { printable } from "../../kubectl/objects/output.ts";
import { type Entries, type Warn, decode, encode } from "./entries.ts";

export interface DockerContainer {
  readonly name: string;
  readonly hostname: string;
  readonly isRunning: boolean;
  /** The name in the compose file. */
  readonly image: string;
  readonly imageId: string;
  /** As for `docker update --restart`. */
  readonly restart: string;
  /** The ports that it publishes on its machine. */
  readonly ports: readonly number[];
  /** Those of `ports` that other machines can reach. */
  readonly openPorts: readonly number[];
  readonly labels: Readonly<Record<string, string | undefined>>;
  /** `source` is the name of a volume, or the path of a bind mount. */
  readonly mounts: readonly { type: string; source: string; target: string; isWritable: boolean }[];
}

/** A volume, or a path of the engine's machine. */
export interface DockerData {
  readonly type: string;
  readonly source: string;
  /** Set if the path is a file: its name as the only entry of a claim. */
  readonly file?: string | undefined;
}

export interface DockerState {
  readonly volumes: readonly string[];
  readonly containers: readonly DockerContainer[];
}

interface Inspected {
  Name: string;
  State: { Running: boolean };
  Image: string;
  HostConfig: { RestartPolicy: { Name: string; MaximumRetryCount: number } };
  NetworkSettings: { Ports: Record<string, { HostIp: string; HostPort: string }[] | null> | null };
  Config: { Hostname: string; Image: string; Labels: Record<string, string> | null };
  Mounts: { Type: string; Name?: string; Source: string; Destination: string; RW: boolean }[] | null;
}

/** Marks a container in which `tri` only reads data. It may outlast its command. */
export const READER_LABEL = "dev.trireme.reader";

const FOLDER = "volume";
const EMPTY_ARCHIVE = "\0".repeat(1024);
const MAX_MESSAGE = 2000;
/** A link that breaks without a reset would otherwise keep a site down for hours. */
const STALL_MS = 60_000;
/** Enough for a build, or for the grace period of a database. */
const COMMAND_MS = 1_800_000;

/** Returns the URL of the engine if it is on another machine. `docker context use` also selects an engine. */
export function remoteEngine(): string | undefined {
  const inspect = ["docker", "context", "inspect", "--format={{.Endpoints.docker.Host}}"];
  const url = process.env["DOCKER_HOST"] || tryProgramSync(inspect).stdout.trim();
  return /^(?:ssh|tcp):/.test(url) ? url : undefined;
}

export const isRemoteEngine = (): boolean => remoteEngine() !== undefined;

/** Returns undefined if Docker is not installed or not running. Throws if it is forbidden, or remote and unreachable. */
export async function readDocker(): Promise<DockerState | undefined> {
  const listed = await tryProgram(["docker", "volume", "ls", "--quiet"]).catch((thrown: unknown) => {
    if ((errorFrom(thrown).cause as NodeJS.ErrnoException | undefined)?.code !== "ENOENT") throw thrown;
  });
  if (listed?.code !== 0 && isRemoteEngine()) throw failed(["volume"], listed?.stderr ?? "it is not installed");
  if (listed !== undefined && listed.code !== 0 && /permission denied/i.test(listed.stderr)) {
    throw cliError("needs-root", "this user may not read the volumes of Docker, which may hold data", {
      place: "docker volume ls",
      fix: "run this command with `sudo --preserve-env=HOME,KUBECONFIG`",
    });
  }
  if (listed?.code !== 0) return undefined;
  const ids = linesOf(await docker(["ps", "--all", "--quiet"]));
  // The command fails if a container has been removed meanwhile, but still prints the others.
  const { stdout = "[]", stderr = "" } =
    ids.length === 0 ? {} : await tryProgram(["docker", "container", "inspect", ...ids]);
  if (linesOf(stderr).some((line) => !/no such|warning/i.test(line))) throw failed(["container", "inspect"], stderr);
  const containers = (JSON.parse(stdout) as Inspected[]).map(
    ({ Name, State, Config, Mounts, Image, HostConfig, NetworkSettings }) => ({
      name: Name.replace(/^\//, ""),
      hostname: Config.Hostname,
      isRunning: State.Running,
      image: Config.Image,
      imageId: Image,
      restart: [HostConfig.RestartPolicy.Name, HostConfig.RestartPolicy.MaximumRetryCount].filter(Boolean).join(":"),
      ports: portsOf(NetworkSettings, () => true),
      openPorts: portsOf(NetworkSettings, (address) => !/^(?:127\.|::1$)/.test(address)),
      labels: Config.Labels ?? {},
      mounts: (Mounts ?? []).map(({ Type: type, Name: name, Source, Destination: target, RW: isWritable }) => ({
        type,
        source: name || Source,
        target: target.replace(/(?<=.)\/$/, ""),
        isWritable,
      })),
    }),
  );
  return { volumes: linesOf(listed.stdout), containers };
}

function portsOf({ Ports }: Inspected["NetworkSettings"], accept: (address: string) => boolean): number[] {
  const bindings = Object.values(Ports ?? {}).flatMap((all) => all ?? []);
  return bindings.filter(({ HostIp }) => accept(HostIp)).map(({ HostPort }) => Number(HostPort));
}

/** Returns the folder in which an engine that is not running has left a volume, or undefined if none is visible. */
export function abandonedVolume(name: string): string | undefined {
  const folder = `/var/lib/docker/volumes/${name}/_data`;
  return existsSync(folder) ? folder : undefined;
}

/**
 * Returns the running containers that use a volume, or that can write to a folder, to a part of it, or to a folder
 * around it. A mount of the root is that of a tool for the whole machine, and does not count.
 */
export function runningUsers(
  state: DockerState | undefined,
  data: { readonly folder: string } | { readonly dockerVolume: string },
): string[] {
  const isUse = ({ type, source, isWritable }: DockerContainer["mounts"][number]): boolean =>
    "folder" in data
      ? type === "bind" && isWritable && (isWithin(source, data.folder) || isWithin(data.folder, source))
      : type === "volume" && source === data.dockerVolume;
  // An image can have the label too, so it excuses no mount that writes.
  const isUser = ({ labels, mounts }: DockerContainer): boolean =>
    mounts.some((mount) => isUse(mount) && (mount.isWritable || labels[READER_LABEL] === undefined));
  return (state?.containers ?? []).filter((one) => one.isRunning && isUser(one)).map(({ name }) => name);
}

export function usersOfData(state: DockerState | undefined, { type, source }: DockerData): string[] {
  return runningUsers(state, type === "bind" ? { folder: source } : { dockerVolume: source });
}

/** Returns the option that mounts data at /volume. Its value is a line of CSV. */
export function mountOption({ type, source, file = "" }: DockerData): string {
  const fields = [`type=${type}`, `source=${source}`, `target=/${FOLDER}/${file}`];
  if (type === "volume") fields.push("volume-nocopy");
  return `--mount=${fields.map((one) => `"${one.replaceAll('"', '""')}"`).join()}`;
}

export async function* readDockerData(data: DockerData, warn: Warn): Entries {
  const { id, remove } = await createContainer(`${mountOption(data)},readonly`);
  try {
    yield* decode(output(["cp", `${id}:/${FOLDER}`, "-"]), `docker:${data.source}`, warn, FOLDER);
  } finally {
    await remove();
  }
}

/** Creates a volume that does not exist yet. Removes it again if the copy fails. */
export async function writeDockerVolume(entries: Entries, name: string): Promise<void> {
  await docker(["volume", "create", name]);
  try {
    const { id, remove } = await createContainer(mountOption({ type: "volume", source: name }));
    await docker(["cp", "-", `${id}:/`], encode(entries, FOLDER)).finally(remove);
  } catch (thrown) {
    await docker(["volume", "rm", name]);
    throw thrown;
  }
}

/** Concurrent copies share one image, because `docker rmi` blocks until every `docker cp` has ended. */
let emptyImage: { readonly id: Promise<string>; users: number } | undefined;

async function createContainer(mount: string): Promise<{ id: string; remove: () => Promise<void> }> {
  const image = (emptyImage ??= { id: docker(["import", "-"], EMPTY_ARCHIVE), users: 0 });
  image.users++;
  const release = async (): Promise<void> => {
    if (--image.users > 0) return;
    emptyImage = undefined;
    await docker(["rmi", await image.id]);
  };
  try {
    const id = await docker(["create", "--network=none", mount, await image.id, "none"]);
    return { id, remove: () => docker(["rm", id]).then(release) };
  } catch (thrown) {
    await release();
    throw thrown;
  }
}

/** Runs a command of Docker, and streams its output. */
export async function* output(args: readonly string[], stdin: Buffer = Buffer.alloc(0)): AsyncGenerator<Buffer> {
  const child = startProgram(["docker", ...args], { stdio: ["pipe", "pipe", "pipe"] });
  // The exit code reports a command that ends before its input.
  child.stdin.on("error", () => {}).end(stdin);
  let message = "";
  child.stderr.on("data", (data: Buffer) => (message = (message + data.toString()).slice(0, MAX_MESSAGE)));
  const closed = once(child, "close");
  const stall = setTimeout(() => child.stdout.destroy(failed(args, "the transfer has stalled")), STALL_MS);
  try {
    for await (const chunk of child.stdout) {
      stall.refresh();
      yield chunk;
    }
    if ((await closed)[0] !== 0) throw failed(args, message);
  } finally {
    clearTimeout(stall);
    child.kill();
  }
}

/** Runs a command of Docker, and returns its output. */
export async function docker(args: readonly string[], stdin: string | AsyncIterable<Buffer> = ""): Promise<string> {
  const input = Readable.from(stdin);
  const options = { input, ...(stdin === "" && { timeout: COMMAND_MS }) };
  const { code, stdout, stderr } = await tryProgram(["docker", ...args], options).finally(() => input.destroy());
  if (code !== 0) throw failed(args, stderr);
  return stdout.trim();
}

function failed(args: readonly string[], message: string): Error {
  const place = `docker ${args[0]}`;
  return cliError("copy-failed", `${place} failed: ${printable(message.trim())}`, {
    place,
    fix: "check Docker with `docker info`, and run this command again",
  });
}

function linesOf(text: string): string[] {
  return text.split("\n").filter((line) => line !== "");
}
