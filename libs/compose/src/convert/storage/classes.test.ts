import { type PersistentVolumeClaim, type StorageClass, podSpecOf } from "@trireme/api";
import { MAX_LOSS, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { type Conversion, type Storage, convert } from "../../index.ts";

const defaultClass = (name: string, provisioner: string, year: number, annotations = {}): StorageClass => ({
  metadata: {
    name,
    creationTimestamp: `${year}-01-01T00:00:00Z`,
    annotations: { "storageclass.kubernetes.io/is-default-class": "true", ...annotations },
  },
  provisioner,
});
const LOCAL = defaultClass("local-path", "trireme.dev/local-path", 2020);
const FILES = defaultClass("files", "rook-ceph.cephfs.csi.ceph.com", 2021);
const DISK = defaultClass("disk", "ebs.csi.aws.com", 2022);
const ONE = "web: {image: app, volumes: [a:/a]}";
const TWO = "web: {image: app, scale: 2, volumes: [a:/a]}";

const fileOf = (services: string, volume: string) =>
  projectOf(`services: {${services}}\nvolumes: {a: {${volume}}, b: {}}`);
const applied = (services: string, classes: StorageClass[], volume = "", storage: Partial<Storage> = {}) =>
  convert(fileOf(services, volume), { target: "trireme", classes, storage: { claims: [], workloads: [], ...storage } });
const claimsIn = ({ objects }: Conversion) =>
  objects.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
const modesIn = (conversion: Conversion) =>
  claimsIn(conversion)
    .flatMap(({ spec }) => spec.accessModes)
    .join();
const podIn = ({ objects }: Conversion) => podSpecOf(objects.find(podSpecOf)!)!;
const after = (conversion: Conversion, storageClassName = "local-path"): Storage => ({
  claims: claimsIn(conversion).map((claim) => ({ ...claim, spec: { storageClassName, ...claim.spec } })),
  workloads: conversion.objects.filter(podSpecOf),
});

describe("storage classes", () => {
  it.each([
    [TWO, "ReadWriteMany"],
    ["web: {image: app, x-trireme: {writers: many}, volumes: [a:/a]}", "ReadWriteMany"],
    ["web: {image: app, deploy: {mode: global}, volumes: [a:/a]}", "ReadWriteMany"],
    [ONE, "ReadWriteOnce"],
    [`${ONE}, cron: {image: app, volumes: [a:/a]}`, "ReadWriteOnce"],
    [`${ONE}, proxy: {image: app, scale: 2, volumes: ["a:/a:ro"]}`, "ReadWriteOnce"],
    ["db: {image: redis, volumes: [a:/data]}, web: {image: app, scale: 2, volumes_from: [db]}", "ReadWriteOnce"],
    ["web: {image: app, scale: 2, volumes: [/a]}", "ReadWriteOnce,ReadWriteOnce"],
  ])("{%s} is %s on a shared file system", (services, modes) => {
    expect(modesIn(applied(services, [LOCAL, FILES]))).toBe(modes);
    // A move must give the same modes as a new project gets.
    const { annotations = {} } = claimsIn(applied(services, [LOCAL]))[0]!.metadata;
    expect(VOLUME_ANNOTATIONS.shareable in annotations).toBe(modes === "ReadWriteMany");
  });

  it("takes the modes from the named class, or else from the newest default", () => {
    const onDisk = applied(TWO, [LOCAL, DISK, FILES]);
    expect([modesIn(onDisk), ...onDisk.warnings]).toEqual(["ReadWriteOnce", expect.stringContaining("on one machine")]);
    expect(claimsIn(applied(TWO, [DISK, FILES], "x-trireme: {storage_class: files, size: 2g}"))[0]!.spec).toEqual({
      accessModes: ["ReadWriteMany"],
      storageClassName: "files",
      resources: { requests: { storage: "2Gi" } },
    });
    const annotated = defaultClass("own", "own.example", 2023, {
      "trireme.dev/access-modes": "ReadWriteOnce, ReadWriteMany",
    });
    expect(modesIn(applied(TWO, [annotated]))).toBe("ReadWriteMany");
  });

  it("lists the claims of a volume group in each of them, also those of another service", () => {
    const groupsIn = (services: string) =>
      claimsIn(applied(services, [LOCAL])).map(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.group]);
    const both = "both: {image: app, volumes: [a:/a, b:/b]}";
    expect(groupsIn(`${ONE}, ${both}`)).toEqual(["a\nb", "a\nb"]);
    expect(groupsIn(both)).toEqual([undefined, undefined]);
  });

  it("lets the replicas of a new project spread, and leaves an existing one as it is", () => {
    const services = `web: {image: app, scale: 2, volumes: [a:/a, "b:/b:nocopy"]}, cron: {image: app, volumes: [a:/a]}`;
    const local = applied(services, [LOCAL]);
    const shared = applied(services, [FILES]);
    expect(podIn(local).affinity).toBeDefined();
    expect(podIn(shared).affinity).toBeUndefined();
    expect(applied(services, [LOCAL, FILES], "", after(local))).toEqual({ ...local, warnings: expect.any(Array) });
    expect(applied(services, [FILES, DISK], "", after(shared, "files"))).toEqual(shared);
    expect(modesIn(applied(TWO, [FILES], "", after(applied(ONE, [FILES]), "files")))).toBe("ReadWriteOnce");
    expect(() => applied(services, [FILES], "x-trireme: {storage_class: files}", after(local))).toThrow(
      "moves no data",
    );
  });

  it.each(["a:/a:nocopy", "./data:/a"])("removes lost+found from %s, although nothing is copied", (mount) => {
    const services = `db: {image: app, volumes: ["${mount}"]}`;
    expect(podIn(applied(services, [LOCAL])).initContainers).toBeUndefined();
    expect(podIn(applied(services, [DISK])).initContainers![1]!.args).toEqual(["", expect.any(String), "", ""]);
  });
});

describe("a volume that keeps replicas on one machine", () => {
  const sentence = (services: string, way: string): string =>
    `the volume a keeps all replicas of ${services} on one machine; to spread them, ${way}`;
  const GUIDE = "see docs/guides/uploads.md";

  it.each([
    [TWO, "web"],
    ["web: {image: app, x-trireme: {autoscale: {min: 1, max: 4, cpu: 70}}, volumes: [a:/a]}", "web"],
    [`${ONE}, reader: {image: app, scale: 2, volumes: ["a:/a:ro"]}`, "reader"],
    [`${TWO}, worker: {image: app, scale: 2, volumes: ["a:/a:ro"]}`, "web and worker"],
  ])("is named for {%s}", (services, tied) => {
    expect(applied(services, [LOCAL]).warnings).toEqual([sentence(tied, GUIDE)]);
  });

  it("is not named without replicas, on shared storage, with one node, or without a cluster", () => {
    const conversions = [
      applied(ONE, [LOCAL]),
      applied("web: {image: app, scale: 2, volumes: [/a]}", [LOCAL]),
      applied(TWO, [FILES]),
      applied(TWO, [LOCAL], "", { hasOneNode: true }),
      convert(fileOf(TWO, ""), { target: "trireme" }),
    ];
    expect(conversions.flatMap(({ warnings }) => warnings)).toEqual([]);
  });

  it("gets the command for a move only if that would share it", () => {
    const warningsOf = (services: string) =>
      applied(services, [LOCAL, FILES], "", after(applied(services, [LOCAL]))).warnings;
    expect(warningsOf(TWO)).toEqual([expect.stringContaining("run `tri volume move a --class files -p ")]);
    const readers = `${ONE}, reader: {image: app, scale: 2, volumes: ["a:/a:ro"]}`;
    expect(warningsOf(readers)).toEqual([sentence("reader", GUIDE)]);
  });

  it("can be a folder of a machine", () => {
    const warningsOn = (node: string | undefined) =>
      applied("web: {image: app, scale: 2, volumes: [./data:/a]}", [LOCAL], "", { machine: { node, canShare: true } })
        .warnings;
    expect(warningsOn("n1")).toEqual([expect.stringMatching(/^the folder \S+data keeps all replicas of web on one/)]);
    expect(warningsOn(undefined)).toEqual([]);
  });
});

describe("NFS", () => {
  const EXPORT = "driver_opts: {type: nfs, o: addr=nas, device: ':/x'}";
  const ADMIN = { canMountNfs: true };
  const first = applied(ONE, [], EXPORT, ADMIN);

  it.each([
    ["type: nfs, o: 'addr=10.0.0.2,nolock,soft', device: ':/x/y/'", "10.0.0.2", "/x/y", ["nolock", "soft"]],
    ["type: nfs4, device: 'nas:/'", "nas", "/", ["nfsvers=4"]],
    ["type: nfs4, o: 'vers=4.1,addr=fd00::1', device: '[fd00::1]:/x'", "fd00::1", "/x", ["vers=4.1"]],
  ])("mounts {%s}, and neither fills nor deletes it", (options, server, path, mountOptions) => {
    const spec = { nfs: { server, path }, mountOptions, persistentVolumeReclaimPolicy: "Retain" };
    expect(applied(ONE, [], `driver_opts: {${options}}`, ADMIN).volumes).toMatchObject([
      { origin: undefined, nfs: { spec } },
    ]);
  });

  it.each(["device: ':/x'", "o: addr=-f, device: ':/x'", "o: addr=nas, device: x"])("rejects {%s}", (options) => {
    expect(() => applied(ONE, [], `driver_opts: {type: nfs, ${options}}`, ADMIN)).toThrow(/device/);
  });

  it("has one writer unless replicas write it", () => {
    expect([first, applied(TWO, [], EXPORT, ADMIN)].map(modesIn)).toEqual(["ReadWriteOnce", "ReadWriteMany"]);
  });

  it("needs an administrator once, and has a PersistentVolume only among portable objects", () => {
    expect(() => applied(ONE, [], EXPORT)).toThrow("needs a PersistentVolume");
    expect(applied(ONE, [], EXPORT, after(first))).toEqual(first);
    const all = [first, convert(fileOf(ONE, EXPORT), { target: "kubernetes" })];
    expect(all.map(({ objects }) => objects.some(({ kind }) => kind === "PersistentVolume"))).toEqual([false, true]);
  });

  it.each(["", EXPORT.replace("/x", "/y")])("stops before {%s} hides the export", (volume) => {
    expect(() => applied(ONE, [], volume, { ...ADMIN, ...after(first) })).toThrow("has its data in the volume a");
  });

  it.each(["", EXPORT])("{%s} keeps a claim that has moved from the export to a class", (volume) => {
    const storage = after(first);
    Object.assign(storage.claims[0]!.spec, { storageClassName: "local-path", volumeName: "pvc-1" });
    expect(claimsIn(applied(ONE, [], volume, { ...ADMIN, ...storage }))).toEqual(claimsIn(applied(ONE, [])));
  });

  it("keeps an ordinary claim until the service is switched", () => {
    const old = applied(ONE, []);
    expect(applied(ONE, [], EXPORT, { ...ADMIN, ...after(old) }).objects).toEqual(old.objects);
    const { volumes } = applied(ONE, [], EXPORT, { ...ADMIN, ...after(old), switched: ["web"] });
    expect(volumes).toMatchObject([{ claim: "a-2", nfs: { spec: { claimRef: { name: "a-2" } } } }]);
  });
});

it.each([
  ["", "", undefined],
  ["x-trireme: {backup: false}", "", "true"],
  ["", "x-trireme: {backup: false}", "true"],
])("the keys %j of a project and %j of a volume exclude it from backups: %s", (ofProject, ofVolume, expected) => {
  const project = projectOf(`services: {${ONE}}\nvolumes: {a: {${ofVolume}}}\n${ofProject}`);
  const [claim] = claimsIn(convert(project, { target: "trireme" }));
  expect(claim!.metadata.annotations!["backup.trireme.dev/excluded"]).toBe(expected);
});

describe("max_loss", () => {
  const limitIn = (conversion: Conversion) => claimsIn(conversion)[0]!.metadata.annotations?.[MAX_LOSS];

  it("becomes an annotation of a local-path claim, and a warning for any other", () => {
    expect(limitIn(applied(ONE, [LOCAL], "x-trireme: {max_loss: 1m30s}"))).toBe("90s");
    const onDisk = applied(ONE, [DISK], "x-trireme: {max_loss: 2m}");
    expect(limitIn(onDisk)).toBeUndefined();
    expect(onDisk.warnings.join()).toContain("max_loss has no effect on the volume a");
  });

  it.each([
    [ONE, "x-trireme: {max_loss: 10s}", "from 1m to 24h"],
    [ONE, "x-trireme: {max_loss: soon}", "invalid value"],
    [
      "db: {image: postgres:17, volumes: [a:/var/lib/postgresql/data], x-trireme: {standbys: 2}}",
      "x-trireme: {max_loss: 2m}",
      "has standbys",
    ],
  ])("refuses {%s} with %s", (services, volume, message) => {
    expect(() => applied(services, [LOCAL], volume)).toThrow(message);
  });

  it("warns of a Redis that does not write each change to its volume", () => {
    const warnings = (keys: string, volume = "x-trireme: {max_loss: 2m}") =>
      applied(`queue: {image: redis, volumes: [a:/data], ${keys}}`, [LOCAL], volume).warnings;
    expect(warnings("")).toEqual([
      expect.stringMatching(/^max_loss does not limit what queue loses.*--appendonly yes/),
    ]);
    expect(warnings("command: redis-server --appendonly yes")).toEqual([]);
    expect(warnings("", "")).toEqual([]);
  });

  it("of a project covers each volume that can have it, and warns of the others", () => {
    const project = projectOf(`
x-trireme: {max_loss: 2m}
services:
  db: {image: postgres:17, volumes: [rows:/var/lib/postgresql/data], x-trireme: {standbys: 2}}
  redis: {image: redis, command: --appendonly yes, volumes: [queue:/data, /anonymous]}
  web: {image: app, volumes: [own:/own, waits:/waits, unsaved:/unsaved, disk:/disk, foreign:/foreign]}
volumes:
  rows: {}
  queue: {}
  own: {x-trireme: {max_loss: 1h}}
  waits: {x-trireme: {max_loss: none}}
  unsaved: {x-trireme: {backup: false}}
  disk: {x-trireme: {storage_class: disk}}
  foreign: {external: true}`);
    const conversion = convert(project, {
      target: "trireme",
      classes: [LOCAL, { ...DISK, metadata: { name: "disk" } }],
    });
    const limits = claimsIn(conversion).map(({ metadata }) => [metadata.name, metadata.annotations?.[MAX_LOSS]]);
    expect(Object.fromEntries(limits)).toStrictEqual({
      rows: undefined,
      queue: "2m",
      "redis-anonymous": "2m",
      own: "1h",
      waits: undefined,
      unsaved: "2m",
      disk: undefined,
    });
    expect(conversion.warnings.filter((one) => one.includes("max_loss"))).toEqual([
      "max_loss has no effect on the volume disk, which is not of Trireme's class local-path",
      "max_loss has no effect on the volume foreign, which is external",
    ]);
  });
});

describe("a worker that would run twice if its node is cut off", () => {
  const worker = (keys = ""): string => `worker: {image: app, restart: always, ${keys}}`;
  const SHARING = `${worker("volumes: [a:/a]")}, web: {image: app, ports: [80], volumes: [a:/a]}`;

  it.each([
    [worker(), "", "worker"],
    [`${worker()}, bot: {image: app}`, "", "bot and worker"],
    [SHARING, "x-trireme: {max_loss: 2m}", "worker"],
  ])("is named in the plan for {%s} with {%s}", (services, volume, names) => {
    expect(applied(services, [LOCAL], volume).warnings).toEqual([
      expect.stringMatching(`^${names} may run twice .*trireme.dev/fencing: "true"`),
    ]);
  });

  it("is not named if the file has chosen, if its volume waits for the node, or with one node", () => {
    const conversions = [
      applied(worker("annotations: {trireme.dev/fencing: 'true'}"), [LOCAL]),
      applied(worker("annotations: {trireme.dev/fencing: 'false'}"), [LOCAL]),
      applied(worker("scale: 2"), [LOCAL]),
      applied(SHARING, [LOCAL]),
      applied(worker(), [LOCAL], "", { hasOneNode: true }),
    ];
    expect(conversions.flatMap(({ warnings }) => warnings)).toEqual([]);
  });
});
