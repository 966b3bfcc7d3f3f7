import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { mountOption, readDocker } from "./docker.ts";
import { openDestination, openSource } from "./endpoints.ts";
import { readFolder } from "./folder.ts";

let dir: string;
const at = (path: string): string => join(dir, path);
const ignore = (): void => {};
const calls = (): string[] => readFileSync(at("calls"), "utf8").trim().split("\n");

const CONTAINER = {
  Name: "/db",
  State: { Running: true },
  Image: "sha256:1",
  HostConfig: { RestartPolicy: { Name: "on-failure", MaximumRetryCount: 3 } },
  NetworkSettings: {
    Ports: {
      "1/tcp": [{ HostIp: "127.0.0.1", HostPort: "81" }],
      "2/tcp": [{ HostIp: "::", HostPort: "82" }],
      "3/tcp": [{ HostIp: "::1", HostPort: "83" }],
      "4/tcp": null,
    },
  },
  Config: { Hostname: "host", Image: "postgres", Labels: { a: "b" } },
  Mounts: [{ Type: "volume", Name: "busy", Source: "/var/lib/docker/x", Destination: "/data/", RW: true }],
};

/** Installs a `docker` that records its arguments. `first` has cases of a shell that precede the usual ones. */
function install(first = ""): void {
  const script = `#!/bin/sh
cd ${dir}; echo "$*" >>calls
case "$*" in ${first}
  "volume ls"*) printf 'busy\\nidle\\n' ;;
  ps*) echo c1 ;;
  container*) cat inspected ;;
  import*) cat >/dev/null; echo image ;;
  create*) echo c2 ;;
  "cp c2:/volume -") tar -cf - volume ;;
  "cp - c2:/") cat >received; tar -xf received -C engine ;;
esac`;
  writeFileSync(at("docker"), script, { mode: 0o755 });
}

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "tri-docker-"));
  for (const name of ["volume", "engine"]) mkdirSync(at(name));
  writeFileSync(at("volume/rows"), "123");
  writeFileSync(at("inspected"), JSON.stringify([CONTAINER]));
  vi.stubEnv("PATH", `${dir}:/usr/bin:/bin`).stubEnv("DOCKER_HOST", "unix:///absent");
  install();
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(dir, { recursive: true });
});

async function copy(from: string, to: string): Promise<void> {
  const source = await openSource(from);
  await (await openDestination(to)).write(source.read(ignore), ignore);
}

it("reads the volumes, and the ports, mounts and restart policy of each container", async () => {
  const container = {
    name: "db",
    hostname: "host",
    isRunning: true,
    image: "postgres",
    imageId: "sha256:1",
    restart: "on-failure:3",
    ports: [81, 82, 83],
    openPorts: [82],
    labels: { a: "b" },
    mounts: [{ type: "volume", source: "busy", target: "/data", isWritable: true }],
  };
  expect(await readDocker()).toEqual({ volumes: ["busy", "idle"], containers: [container] });
});

it.each([
  ["a forbidden engine", "volume*) echo Permission denied >&2; exit 1 ;;", "unix:///a", "may not read the volumes"],
  ["an unreachable engine", "volume*) echo no route >&2; exit 1 ;;", "ssh://old", "docker volume failed: no route"],
  ["a broken list", "ps*) echo broken >&2; exit 1 ;;", "unix:///a", "docker ps failed: broken"],
  ["a broken inspection", "container*) echo broken >&2; exit 1 ;;", "unix:///a", "docker container failed: broken"],
])("does not take %s for one without data", async (_, first, host, message) => {
  install(first);
  vi.stubEnv("DOCKER_HOST", host);
  await expect(readDocker()).rejects.toThrow(message);
});

it("reads the other containers if one has been removed meanwhile", async () => {
  install("container*) cat inspected; echo No such container >&2; exit 1 ;;");
  expect((await readDocker())?.containers).toHaveLength(1);
});

it("neither imports from nor exports to an engine that is not running", async () => {
  install("volume*) exit 1 ;;");
  await expect(openSource("docker:tri-absent")).rejects.toThrow("not installed or not running");
  await expect(openDestination("docker:tri-absent")).rejects.toThrow("not installed or not running");
});

it.each([
  ["docker:busy", "in use by a running Docker container: db"],
  ["docker:typo", "Docker has no volume typo"],
  ["docker:../idle", "is not the name of a Docker volume"],
  ["docker:idle/..", "is not the name of a Docker volume"],
])("refuses to import %s", async (name, message) => {
  await expect(openSource(name)).rejects.toThrow(message);
});

it("refuses to import a folder that a running container writes", async () => {
  const Mounts = [{ Type: "bind", Source: at("volume"), Destination: "/data", RW: true }];
  writeFileSync(at("inspected"), JSON.stringify([{ ...CONTAINER, Mounts }]));
  await expect(openSource(at("volume"))).rejects.toThrow("in use by a running Docker container: db");
});

it("reads a volume through a read-only mount, and leaves no container or image", async () => {
  await copy("docker:idle", at("out"));
  expect(readFileSync(at("out/rows"), "utf8")).toBe("123");
  expect(calls().slice(-5)).toEqual([
    "import -",
    'create --network=none --mount="type=volume","source=idle","target=/volume/","volume-nocopy",readonly image none',
    "cp c2:/volume -",
    "rm c2",
    "rmi image",
  ]);
});

it.each([
  ["cp", "cp*) tar -cf - volume; echo broken >&2; exit 1 ;;"],
  ["create", "create*) echo broken >&2; exit 1 ;;"],
])("fails a read whose `docker %s` fails, and leaves no image", async (command, first) => {
  install(first);
  await expect(copy("docker:idle", at("out"))).rejects.toThrow(`docker ${command} failed: broken`);
  expect(calls().at(-1)).toBe("rmi image");
});

it("fills a new volume, and removes it only if the copy fails", async () => {
  await copy(at("volume"), "docker:new");
  expect(readFileSync(at("engine/volume/rows"), "utf8")).toBe("123");
  expect(calls().filter((one) => one.endsWith(" new"))).toEqual(["volume create new"]);
  install("cp*) cat >/dev/null; exit 1 ;;");
  await expect(copy(at("volume"), "docker:new")).rejects.toThrow("docker cp failed");
  expect(calls().slice(-3)).toEqual(["rm c2", "rmi image", "volume rm new"]);
});

it.each([
  ["data.tar", false],
  ["data.tar.gz", true],
  ["data.tgz", true],
])("imports what it has exported to %s", async (name, isCompressed) => {
  await (await openDestination(at(name))).write(readFolder(at("volume"), ignore), ignore);
  const archive = readFileSync(at(name));
  expect(archive[0] === 0x1f).toBe(isCompressed);
  const source = await openSource(at(name));
  expect(source.bytes).toBe(isCompressed ? undefined : archive.length);
  const paths = Readable.from(source.read(ignore)).map(({ path }) => path);
  expect(await paths.toArray()).toEqual(["", "rows"]);
});

it("quotes a path that has commas and quotes", () => {
  const option = mountOption({ type: "bind", source: '/a,"b', file: "f" });
  expect(option).toBe('--mount="type=bind","source=/a,""b","target=/volume/f"');
});
