import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type PersistentVolume, type Pod, UPLOAD_FOR, type Volume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { EnvironmentSources } from "../../model/spec/environment.ts";
import { Volumes } from "./volumes.ts";

const sources: EnvironmentSources = {
  nodeName: "n1",
  hostIP: "10.0.0.1",
  podIP: "",
  allocatable: { cpuMilli: 2000, memoryBytes: 1 << 30 },
  services: new Map(),
  config: () => undefined,
};

let dir = "";
let volumes: Volumes;
let volume: PersistentVolume;
let isUnavailable = false;
beforeEach(() => {
  isUnavailable = false;
  dir = mkdtempSync(join(tmpdir(), "trireme-volumes-"));
  volume = {
    metadata: {
      name: "pvc-1",
      labels: { "kubernetes.io/hostname": "n1" },
      annotations: { "pv.kubernetes.io/provisioned-by": "trireme.dev/local-path" },
    },
    spec: { local: { path: join(dir, "local-path", "pvc-1") } },
  };
  volumes = new Volumes({
    root: join(dir, "volumes"),
    config: {
      async get(_, __, name) {
        if (isUnavailable) throw new TriremeError("ServiceUnavailable", "no apiserver available");
        return name === "there" ? new Map([["key", Buffer.from("1")]]) : undefined;
      },
    },
    claims: {
      async volumeOf(_, name) {
        if (isUnavailable) throw new TriremeError("Timeout", "no apiserver available");
        if (name === "data") return volume;
        throw new TriremeError("NotFound", `error processing PVC ns/${name}: PVC is not bound`);
      },
      volumes: async () => [volume, { metadata: { name: "outer" }, spec: { hostPath: { path: join(dir, "data") } } }],
    },
    tokens: { get: async () => "token" },
    node: "n1",
    localPathRoot: join(dir, "local-path"),
  });
});
afterEach(() => rmSync(dir, { recursive: true }));

async function prepare(source: Omit<Volume, "name">): Promise<{ path: string; readOnly: boolean }> {
  const pod: Pod = {
    metadata: { name: "p", namespace: "ns", uid: "uid-1" },
    spec: { containers: [], volumes: [{ name: "v", ...source }] },
  };
  return (await volumes.prepare(pod, sources)).get("v")!;
}

describe("a hostPath", () => {
  it.each(["Directory", "File", "Socket", "CharDevice", "BlockDevice"])("of type %s must exist", async (type) => {
    const path = join(dir, "absent");
    await expect(prepare({ hostPath: { path, type: type as "File" } })).rejects.toThrow(
      `MountVolume.SetUp failed for volume "v" : hostPath type check failed: ${path} is not a `,
    );
    expect(existsSync(path)).toBe(false);
  });

  it("is created if its type requires it, and must have that type", async () => {
    const directory = join(dir, "made");
    const file = join(dir, "file");
    await prepare({ hostPath: { path: directory, type: "DirectoryOrCreate" } });
    await prepare({ hostPath: { path: file, type: "FileOrCreate" } });
    expect([statSync(directory).isDirectory(), statSync(file).isFile()]).toEqual([true, true]);
    await expect(prepare({ hostPath: { path: file, type: "DirectoryOrCreate" } })).rejects.toThrow("not a directory");
    await expect(prepare({ hostPath: { path: directory, type: "File" } })).rejects.toThrow("is not a file");
    expect(await prepare({ hostPath: { path: "/dev/null", type: "CharDevice" } })).toEqual({
      path: "/dev/null",
      readOnly: false,
    });
    const server = createServer().listen(join(dir, "socket"));
    await expect.poll(() => existsSync(join(dir, "socket"))).toBe(true);
    await prepare({ hostPath: { path: join(dir, "socket"), type: "Socket" } });
    server.close();
  });
});

describe("a pod's volumes", () => {
  it("of type emptyDir are writable for all users, and keep their files when the pod is prepared again", async () => {
    const { path } = await prepare({ emptyDir: {} });
    expect(statSync(path).mode & 0o777).toBe(0o777);
    writeFileSync(join(path, "file"), "");
    await prepare({ emptyDir: {} });
    expect(readdirSync(path)).toEqual(["file"]);
    await volumes.remove("uid-1");
    expect(await volumes.uids()).toEqual([]);
  });

  it("of type persistentVolumeClaim outlive the pod, and are in use until its directory is removed", async () => {
    const { path, readOnly } = await prepare({ persistentVolumeClaim: { claimName: "data", readOnly: true } });
    expect([path, readOnly]).toEqual([join(dir, "local-path", "pvc-1"), true]);
    expect(statSync(path).mode & 0o777).toBe(0o777);
    writeFileSync(join(path, "file"), "");
    expect([...(await volumes.pathsInUse())]).toEqual([path]);
    await volumes.remove("uid-1");
    expect([...(await volumes.pathsInUse())]).toEqual([]);
    expect(readdirSync(path)).toEqual(["file"]);
  });

  it("are never created empty once they have had data, with or without an apiserver", async () => {
    const claim = { persistentVolumeClaim: { claimName: "data" } };
    const { path } = await prepare(claim);
    Object.assign(volume.metadata.annotations!, { "trireme.dev/has-data": "true" });
    rmSync(path, { recursive: true });
    await expect(prepare(claim)).rejects.toThrow("has had data");
    isUnavailable = true;
    await expect(prepare(claim)).rejects.toThrow("does not exist");
    expect(existsSync(path)).toBe(false);
  });

  it("are not created empty for the restart of a container", async () => {
    const pod: Pod = {
      metadata: { name: "p", namespace: "ns", uid: "uid-1" },
      spec: { containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] },
    };
    const prepared = await volumes.prepare(pod, sources);
    Object.assign(volume.metadata.annotations!, { "trireme.dev/has-data": "true" });
    expect(await volumes.confirm(pod, sources, prepared)).toBe(prepared);
    rmSync(prepared.get("v")!.path, { recursive: true });
    await expect(volumes.confirm(pod, sources, prepared)).rejects.toThrow("has had data");
  });

  it("are not mounted if their switch has begun since they were read", async () => {
    Object.assign(volume, { status: { data: { operation: { phase: "Switching" } } } });
    await expect(prepare({ persistentVolumeClaim: { claimName: "data" } })).rejects.toThrow("being replaced");
    expect(await volumes.usersOf(dir)).toEqual([]);
  });

  it("that are folders of the machine make it a user of each folder around them", async () => {
    volume = { ...volume, spec: { hostPath: { path: join(dir, "home/db") } } };
    await prepare({ persistentVolumeClaim: { claimName: "data" } });
    expect([await volumes.usersOf(join(dir, "home")), await volumes.usersOf(join(dir, "ho"))]).toEqual([["uid-1"], []]);
  });

  it("do not change while no apiserver is available", async () => {
    const claim = { persistentVolumeClaim: { claimName: "data" } };
    const config = { configMap: { name: "there" } };
    isUnavailable = true;
    await expect(prepare(claim)).rejects.toThrow("no apiserver available");
    await expect(prepare(config)).rejects.toThrow("no apiserver available");
    isUnavailable = false;
    const { path } = await prepare(claim);
    const files = await prepare(config);
    isUnavailable = true;
    expect((await prepare(claim)).path).toBe(path);
    expect((await prepare(config)).path).toBe(files.path);
    expect(readFileSync(join(files.path, "key"), "utf8")).toBe("1");
  });

  it("count as used if the links cannot be read", async () => {
    await prepare({ persistentVolumeClaim: { claimName: "data" } });
    rmSync(join(dir, "volumes", "uid-1", "claims"), { recursive: true });
    writeFileSync(join(dir, "volumes", "uid-1", "claims"), "no directory");
    await expect(volumes.pathsInUse()).rejects.toThrow("ENOTDIR");
  });

  it("have one writer at a time", async () => {
    const pod: Pod = {
      metadata: { name: "p", namespace: "ns", uid: "uid-1" },
      spec: { containers: [], volumes: [{ name: "v", configMap: { name: "c" } }] },
    };
    const write = (text: string): Promise<void> =>
      volumes.refresh(pod, sources, () => new Map([["key", Buffer.from(text)]]));
    await Promise.all(["1", "2", "3", "4"].map(write));
    expect(readFileSync(join(dir, "volumes", "uid-1", "volumes", "v", "key"), "utf8")).toBe("4");
    expect(readdirSync(join(dir, "volumes", "uid-1", "volumes", "v"))).toHaveLength(3);
  });

  it("in memory do not exceed the pod's memory limit together, also after updates", async () => {
    const containers = [{ name: "c", resources: { limits: { memory: "1Mi" } } }];
    const secrets = ["a", "b"].map((name) => ({ name, secret: { secretName: name } }));
    const pod: Pod = { metadata: { name: "p", uid: "uid-1" }, spec: { containers, volumes: secrets } };
    const write = (kibibytes: Record<string, number>): Promise<void> =>
      volumes.refresh(pod, sources, ({ name }) => new Map([["key", Buffer.alloc(kibibytes[name]! * 1024)]]));
    try {
      await expect(write({ a: 600, b: 600 })).rejects.toThrow("exceed the pod's memory limit");
      await write({ a: 1, b: 600 });
      await expect(write({ a: 600, b: 600 })).rejects.toThrow("exceed the pod's memory limit");
      expect(statSync(join(dir, "volumes/uid-1/volumes/a/key")).size).toBe(1024);
    } finally {
      await volumes.remove("uid-1");
    }
  });

  it("report missing objects like kubelet", async () => {
    await expect(prepare({ persistentVolumeClaim: { claimName: "other" } })).rejects.toThrow(
      'MountVolume.SetUp failed for volume "v" : error processing PVC ns/other: PVC is not bound',
    );
    volume = { ...volume, spec: { local: { path: join(dir, "elsewhere") } } };
    await expect(prepare({ persistentVolumeClaim: { claimName: "data" } })).rejects.toThrow("does not exist");
    await expect(prepare({ configMap: { name: "none" } })).rejects.toThrow('configmap "none" not found');
    await expect(prepare({ gitRepo: { repository: "r" } })).rejects.toThrow(
      "volumes of kind gitRepo are not supported",
    );
  });
});

describe("a folder inside of another volume", () => {
  const mount = async (path: string): Promise<string> => {
    volume = { metadata: { name: "inner" }, spec: { hostPath: { path: join(dir, path) } } };
    return (await prepare({ persistentVolumeClaim: { claimName: "data" } })).path;
  };
  beforeEach(() => {
    for (const name of ["data", "node"]) mkdirSync(join(dir, name));
    writeFileSync(join(dir, "node/key"), "");
  });
  afterEach(() => volumes.remove("uid-1"));

  it.each(["data/uploads", "data/uploads/new"])("is not reached through a link that leaves it: %s", async (path) => {
    symlinkSync("../node", join(dir, "data/uploads"));
    await expect(mount(path)).rejects.toThrow(`leads out of the volume ${dir}/data`);
    expect(readdirSync(join(dir, "node"))).toEqual(["key"]);
  });

  it("cannot be replaced before the container starts, and outlives the pod", async () => {
    const path = await mount("data/uploads");
    renameSync(join(dir, "data/uploads"), join(dir, "data/old"));
    symlinkSync("../node", join(dir, "data/uploads"));
    writeFileSync(join(path, "upload"), "");
    await volumes.remove("uid-1");
    expect(readdirSync(join(dir, "data/old"))).toEqual(["upload"]);
  });

  it("is also protected as a hostPath of the pod itself", async () => {
    symlinkSync("../node", join(dir, "data/uploads"));
    await expect(prepare({ hostPath: { path: join(dir, "data/uploads") } })).rejects.toThrow("leads out of the volume");
    const { path } = await prepare({ hostPath: { path: join(dir, "data/new"), type: "FileOrCreate" } });
    renameSync(join(dir, "data/new"), join(dir, "data/old"));
    symlinkSync("../node/key", join(dir, "data/new"));
    writeFileSync(path, "text");
    expect(readFileSync(join(dir, "data/old"), "utf8")).toBe("text");
  });

  it("differs from one behind a link of the administrator", async () => {
    symlinkSync(join(dir, "node"), join(dir, "disk"));
    expect(readdirSync(await mount("disk"))).toEqual(["key"]);
  });
});

it.each([
  [{}, {}, "644 0:0"],
  [{ runAsUser: 1000 }, {}, "600 1000:0"],
  [{ fsGroup: 2000 }, {}, "640 0:2000"],
  [{ runAsUser: 1000, fsGroup: 2000 }, {}, "640 1000:2000"],
  [{ runAsUser: 1000 }, { runAsUser: 1001 }, "644 0:0"],
  [{}, { runAsUser: 1001 }, "644 0:0"],
])("gives the token of a pod with %j and a container with %j the access %s", async (shared, own, expected) => {
  const pod: Pod = {
    metadata: { name: "p", namespace: "ns", uid: "uid-1" },
    spec: {
      securityContext: shared,
      containers: [{ name: "a" }, { name: "b", securityContext: own }],
      volumes: [{ name: "v", projected: { sources: [{ serviceAccountToken: { path: "token" } }] } }],
    },
  };
  const { mode, uid, gid } = statSync(join((await volumes.prepare(pod, sources)).get("v")!.path, "token"));
  await volumes.remove("uid-1");
  expect(`${(mode & 0o777).toString(8)} ${uid}:${gid}`).toBe(expected);
});

it("mounts a read-only folder read-only, whatever the pod requests", async () => {
  const claim = { persistentVolumeClaim: { claimName: "data", readOnly: false } };
  volume = { metadata: { name: "site" }, spec: { hostPath: { path: dir } } };
  expect((await prepare(claim)).readOnly).toBe(false);
  volume.metadata.annotations = { "trireme.dev/read-only": "true" };
  expect((await prepare(claim)).readOnly).toBe(true);
});

it("shares no folder with a copy through which it would reach a process of the original", async () => {
  const claim = { persistentVolumeClaim: { claimName: "data" } };
  const path = join(dir, "shared");
  mkdirSync(join(path, "run"), { recursive: true });
  symlinkSync("/", join(path, "root"));
  const annotations = { "trireme.dev/read-only": "true" };
  const ofCopy = { ...annotations, "trireme.dev/copy": "{}" };
  volume = { metadata: { name: "site", annotations: ofCopy }, spec: { hostPath: { path } } };
  await prepare(claim);
  const socket = join(path, "run", "db.sock");
  const server = createServer().listen(socket).unref();
  await expect.poll(() => existsSync(socket)).toBe(true);
  await expect(prepare(claim)).rejects.toThrow("run/db.sock is a socket or a pipe");
  volume.spec.hostPath = { path: socket };
  await expect(prepare(claim)).rejects.toThrow("is a socket or a pipe");
  volume.metadata.annotations = annotations;
  await prepare(claim);
  server.close();
});

it("refuses a folder as a device also in the pod of an import, which would then get no user namespace", async () => {
  const pod: Pod = {
    metadata: { name: "p", namespace: "ns", uid: "uid-1", annotations: { [UPLOAD_FOR]: "data" } },
    spec: {
      containers: [{ name: "c", volumeDevices: [{ name: "v", devicePath: "/dev/v" }] }],
      volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
    },
  };
  await expect(volumes.prepare(pod, sources)).rejects.toThrow("is specified in volumeDevices");
});

it("gives a container only the folder of its subPath, until the pod is released", async () => {
  const prepared = await prepare({ emptyDir: {} });
  mkdirSync(join(prepared.path, "sub"));
  writeFileSync(join(prepared.path, "sub", "rows"), "");
  const volumeMounts = [
    { name: "v", mountPath: "/all" },
    { name: "image", mountPath: "/image", subPath: "sub" },
    { name: "v", mountPath: "/part", subPath: "sub" },
  ];
  const paths = await volumes.bindSubPaths("uid-1", { name: "c", volumeMounts }, new Map([["v", prepared]]), new Map());
  const bound = [...paths].map(([index, path]) => [index, readdirSync(path)]);
  await volumes.release("uid-1");
  expect(bound).toEqual([[2, ["rows"]]]);
  expect(readdirSync(paths.get(2)!)).toEqual([]);
});

it("writes a pod's file with its mode, and reads a bounded part of it", async () => {
  const path = await volumes.writeFile("uid-1", "logs/last", "12345", 0o666);
  expect(statSync(path).mode & 0o777).toBe(0o666);
  expect(await volumes.readFile("uid-1", "logs/last")).toBe("12345");
  expect(await volumes.readFile("uid-1", "logs/last", 2)).toBe("12");
  expect(await volumes.readFile("uid-1", "absent")).toBe("");
  for (const uid of ["../uid-1", "uid-1/.."])
    await expect(volumes.writeFile(uid, "file", "")).rejects.toThrow("is not a valid file name");
});
