/** The decisions of a move in either direction, with stand-ins for Docker and for the copies. */
import { loadProject } from "@trireme/compose";
import { MOVE_STATE, STOPPED, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { listMembers, startStopped, stopWorkloads } from "@trireme/release";
import { beforeEach, expect, it, vi } from "vitest";
import { openDockerShell } from "../move/docker-shell.ts";
import { lockMove } from "../move/lock.ts";
import { docker, readDocker } from "../volumes/docker.ts";
import { SWITCH } from "../volumes/import-scripts.ts";
import { checkUnused, exportVolume, fillVolume, markMove } from "../volumes/transfer.ts";
import { planFills } from "./fill.ts";
import { moveIn } from "./move-in.ts";
import { moveOut } from "./move-out.ts";
import { removeServices } from "./remove.ts";

vi.mock("@trireme/release", () => ({
  listMembers: vi.fn(),
  startStopped: vi.fn(),
  stopWorkloads: vi.fn(async () => []),
}));
vi.mock("../move/docker-shell.ts", () => ({ openDockerShell: vi.fn() }));
vi.mock("../move/lock.ts", () => ({ lockMove: vi.fn() }));
vi.mock("../move/warm-up.ts", () => ({ warmUp: vi.fn() }));
vi.mock("./remove.ts", () => ({ removeServices: vi.fn() }));
vi.mock("./secrets.ts", () => ({ listManagedSecrets: async () => [] }));
vi.mock("./storage.ts", () => ({ findMachine: vi.fn() }));
vi.mock("../volumes/docker.ts", async (original) => ({
  ...(await original<object>()),
  docker: vi.fn(),
  readDocker: vi.fn(),
  isRemoteEngine: () => true,
}));
vi.mock("../volumes/transfer.ts", async (original) => ({
  ...(await original<object>()),
  annotate: vi.fn(),
  markMove: vi.fn(),
  checkUnused: vi.fn(),
  exportVolume: vi.fn(async () => 0),
  fillVolume: vi.fn(),
  usersOf: async () => [],
}));

const POD = {
  containers: [{ name: "web", volumeMounts: [{ name: "v", mountPath: "/data" }] }],
  volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
};
const WEB = { kind: "Deployment", metadata: { name: "web" }, spec: { template: { spec: POD } } };
const progress = { note: vi.fn() };
const checkLock = vi.fn(async () => {});
const release = vi.fn(async () => async () => {});
const run = vi.fn(async (_data: unknown, _script: string) => "data");

function setContainer({ isRunning = false, service = "web", source = "/srv/shop/data", target = "/data" }): void {
  const labels = {
    "com.docker.compose.project": "shop",
    "com.docker.compose.project.working_dir": "/srv/shop",
    "com.docker.compose.service": service,
  };
  const mounts = [{ type: "bind", source, target, isWritable: true }];
  const container = { name: service, isRunning, labels, mounts, restart: "no", openPorts: [443, 80, 443] };
  vi.mocked(readDocker).mockResolvedValue({ volumes: [], containers: [container as never] });
}

function clientWith(annotations: object): never {
  const items = [{ metadata: { name: "data", annotations }, spec: { volumeName: "pv" } }];
  return { resource: () => ({ list: async () => ({ items }) }) } as never;
}

function enter(confirm: () => void, { volumes = [], ...more }: Record<string, unknown> = {}): Promise<void> {
  const plan = { version: { name: "shop", objects: [WEB] }, conversion: { folders: [], volumes } };
  const steps = { checkLock, checkPorts: vi.fn(), release };
  return moveIn(clientWith({}), {
    plan,
    fills: [{ claim: {} }],
    changes: [],
    progress,
    confirm,
    ...steps,
    ...more,
  } as never);
}

/** Makes `docker stop` work. */
function runUntilStopped(): void {
  setContainer({ isRunning: true });
  vi.mocked(docker).mockImplementation(async ([command]) => {
    if (command === "stop") setContainer({});
    return "";
  });
}

function leave(options = {}, services = "web: { image: web, volumes: [./data:/data] }"): Promise<void> {
  const client = clientWith({ [VOLUME_ANNOTATIONS.source]: "folder:./data" });
  const content = Buffer.from(`services: { ${services} }`);
  const info = { type: "file", bytes: content.length, mode: 0o644, uid: 0, gid: 0 } as const;
  const paths: [string] = ["/srv/shop/compose.yaml"];
  const files = {
    read: () => content,
    list: () => [],
    stat: (path: string) => (paths.includes(path) ? info : undefined),
  };
  const readProject = () => loadProject({ paths, files, environment: new Map() });
  const all = { readProject, replace: true, confirm: vi.fn(), progress, ...options };
  return moveOut({ client } as never, "shop", all as never);
}

function stopped(name: string, uid: string): object {
  return { ...WEB, metadata: { name, uid, annotations: { [STOPPED]: "1" } }, spec: { ...WEB.spec, replicas: 0 } };
}

const hasSwitched = (): boolean => run.mock.calls.some(([, script]) => script.includes(SWITCH));

beforeEach(() => {
  vi.resetAllMocks();
  vi.mocked(listMembers).mockResolvedValue([WEB] as never);
  vi.mocked(openDockerShell).mockResolvedValue({ run, read: vi.fn(), async [Symbol.asyncDispose]() {} });
  vi.mocked(lockMove).mockResolvedValue({ check: checkLock, async [Symbol.asyncDispose]() {} });
  setContainer({});
});

it("stops no container whose file the new service would lack", async () => {
  setContainer({ isRunning: true, source: "/srv/shop/app.db", target: "/app.db" });
  await expect(enter(() => {})).rejects.toThrow("would start without /srv/shop/app.db");
  expect(docker).not.toHaveBeenCalled();
});

it("names a container without a successor before it asks", async () => {
  setContainer({ isRunning: true, service: "worker" });
  await expect(enter(() => Promise.reject(new Error("declined")))).rejects.toThrow("declined");
  expect(progress.note).toHaveBeenCalledWith(expect.stringContaining("warning: worker stops"));
});

it("leaves the volumes alone if another command has moved the project during the question", async () => {
  setContainer({ isRunning: true });
  await expect(enter(() => setContainer({}))).rejects.toThrow("no longer runs");
  expect(markMove).not.toHaveBeenCalled();
});

it("releases nothing if a container has started again during the copy", async () => {
  runUntilStopped();
  vi.mocked(fillVolume).mockImplementation(async () => {
    setContainer({ isRunning: true });
    return 0;
  });
  const fills = [{ claim: {}, source: { name: "docker:data" } }];
  await expect(enter(() => {}, { fills })).rejects.toThrow("in use by a running Docker container: web");
  expect(release).not.toHaveBeenCalled();
});

it.each([
  [[], "containers web and starts"],
  [[{ claim: { name: "data" }, source: { name: "docker:data" } }], "containers web, copies the data of data, and"],
])("announces only the copies that a move makes", async (fills, text) => {
  const confirm = vi.fn();
  runUntilStopped();
  vi.mocked(fillVolume).mockResolvedValue(0);
  await enter(confirm, { fills });
  expect(confirm).toHaveBeenCalledWith(expect.stringContaining(text));
});

it("names the ports that close before it asks to move into a local cluster", async () => {
  const confirm = vi.fn();
  runUntilStopped();
  await enter(confirm, { isLocal: true });
  expect(confirm).toHaveBeenCalledWith(expect.stringContaining("the ports 80, 443 close to other machines"));
});

it("names a site that it cannot check in its question, and again at its end", async () => {
  const uncheckedSites = ["The move does not check a.test/."];
  runUntilStopped();
  const confirm = vi.fn().mockRejectedValueOnce(new Error("declined"));
  await expect(enter(confirm, { uncheckedSites })).rejects.toThrow("declined");
  expect(confirm).toHaveBeenCalledWith(expect.stringContaining("does not check a.test/"));
  expect(docker).not.toHaveBeenCalled();
  await enter(confirm, { uncheckedSites });
  expect(progress.note).toHaveBeenCalledWith(expect.stringContaining("a.test/. Check it yourself"));
});

it.each([true, false])(
  "warns of `docker compose up` unless the folder in place is read-only: %s",
  async (isReadOnly) => {
    runUntilStopped();
    await enter(() => {}, { volumes: [{ folder: { path: "/srv/shop/data" }, isReadOnly }] });
    expect(progress.note.mock.calls.join().includes("are now dangerous in this folder")).toBe(!isReadOnly);
  },
);

it.each([
  ["copying", "left from a failed move"],
  ["unconfirmed", "either may be newer"],
])("starts no service on a volume that is marked as %s", async (mark, message) => {
  const plan = { changes: [{ manifest: { object: WEB } }] };
  await expect(planFills(clientWith({ [MOVE_STATE]: mark }), "shop", plan as never, {} as never)).rejects.toThrow(
    message,
  );
});

it("replaces Docker's data only on request, and then marks the cluster's", async () => {
  await expect(leave({ replace: false })).rejects.toThrow("already has data");
  expect(hasSwitched()).toBe(false);
  await leave();
  expect(hasSwitched()).toBe(true);
  expect(markMove).toHaveBeenCalledWith(expect.anything(), "unconfirmed", expect.anything());
});

it("never replaces the project's folder, and refuses before it stops a service", async () => {
  setContainer({ source: "/srv/shop" });
  await expect(leave()).rejects.toThrow("Docker has no place for the data of data");
  expect(hasSwitched()).toBe(false);
  expect(stopWorkloads).not.toHaveBeenCalled();
  expect(removeServices).not.toHaveBeenCalled();
});

it.each(["/srv/shop", "/srv/shop/data"])("leaves without the volume of %s if it is skipped", async (source) => {
  setContainer({ source });
  await expect(leave({ skip: ["date"] })).rejects.toThrow('shop has no volume "date"');
  await leave({ skip: ["data"] });
  expect(hasSwitched()).toBe(false);
  expect(removeServices).toHaveBeenCalledOnce();
});

const SOCKET = "/var/run/docker.sock";
const TRAEFIK = `web: { image: traefik, command: [--providers.docker], volumes: ["${SOCKET}:${SOCKET}", ./data:/data] }`;

it.each([
  ["Docker's socket", SOCKET, `web: { image: web, volumes: ["${SOCKET}:/data"] }`],
  ["a folder of the machine", "/etc", "web: { image: web, volumes: [/etc:/data] }"],
  ["a path with host access", "/opt", "web: { image: web, volumes: [/opt:/data], x-trireme: { host_access: true } }"],
  ["a folder of a proxy that is left out", "/srv/shop/data", TRAEFIK],
  ["a folder that the file does not mount", "/srv/shop/data", "web: { image: web }"],
  ["a folder of a service that the file lacks", "/srv/shop/data", "api: { image: api, volumes: [./data:/data] }"],
])("lets no pod's mount select %s as a destination", async (_, source, services) => {
  setContainer({ source });
  await expect(leave({}, services)).rejects.toThrow("no Docker container of shop mounts the counterpart");
  expect(run).not.toHaveBeenCalled();
});

it("changes neither side once another command has taken the export over", async () => {
  vi.mocked(exportVolume).mockImplementation(async () => {
    checkLock.mockRejectedValue(new Error("taken over"));
    return 0;
  });
  await expect(leave()).rejects.toThrow("taken over");
  expect(hasSwitched()).toBe(false);
  expect(startStopped).not.toHaveBeenCalled();
  expect(removeServices).not.toHaveBeenCalled();
});

it("stays on the cluster if a service has started during the export", async () => {
  vi.mocked(exportVolume).mockImplementation(async () => {
    vi.mocked(checkUnused).mockRejectedValue(new Error("in use"));
    return 0;
  });
  await expect(leave()).rejects.toThrow("in use");
  expect(hasSwitched()).toBe(false);
  expect(startStopped).toHaveBeenCalled();
  expect(removeServices).not.toHaveBeenCalled();
});

it("starts the services that a failed export has stopped, and no others", async () => {
  const web = { ...WEB, metadata: { name: "web", uid: "1" } };
  // Only a stopped object records the replicas to restore.
  vi.mocked(listMembers)
    .mockResolvedValueOnce([web, stopped("idle", "2")] as never)
    .mockResolvedValue([stopped("web", "1"), stopped("idle", "2")] as never);
  vi.mocked(exportVolume).mockRejectedValue(new Error("disk full"));
  await expect(leave()).rejects.toThrow("disk full");
  expect(vi.mocked(startStopped).mock.lastCall?.[1]).toEqual([{ object: stopped("web", "1") }]);
});
