import type { KubeObject, PersistentVolumeClaim, StatefulSet } from "@trireme/api";
import { ORPHANED_VOLUME, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import {
  type ComposeError,
  type Conversion,
  type ImageInfo,
  type Storage,
  convert,
  folderModeChanges,
} from "../../index.ts";

const HERE = { node: "one", canShare: true };
const ROWS = { "data/rows": "1" };

interface Options extends Partial<Storage> {
  readonly files?: Record<string, string>;
  readonly volumes?: string;
  /** The VOLUMEs of all images. */
  readonly declared?: string[];
  readonly home?: string;
  /** The previous apply. */
  readonly after?: Conversion;
}

const claimsIn = ({ objects }: Conversion) =>
  objects.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
const workloadsIn = ({ objects }: Conversion) =>
  objects.filter(({ kind }) => /Deployment|Set$|Job/.test(kind ?? "")) as StatefulSet[];
const namesIn = (conversion: Conversion): string[] => conversion.volumes.map(({ claim }) => claim);
const templateOf = (conversion: Conversion) => workloadsIn(conversion)[0]!.spec.template;

/** Converts services, each given as the content of a flow mapping, for a cluster. */
function applied(services: Record<string, string>, options: Options = {}): Conversion {
  const { after, declared = [], files, home = "/home/ada", volumes = "a: {}, b: {}", ...rest } = options;
  const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {image: app, ${keys}}`);
  const text = ["services:", ...lines, `volumes: {${volumes}}`].join("\n");
  const project = projectOf(text, files, { environment: new Map([["HOME", home]]) });
  const image: ImageInfo = {
    reference: "app@1",
    volumes: declared,
    ports: [],
    user: "",
    healthcheck: undefined,
    architectures: [],
  };
  const storage = { claims: after ? claimsIn(after) : [], workloads: after ? workloadsIn(after) : [], ...rest };
  return convert(project, {
    target: "trireme",
    images: new Map(Object.keys(services).map((key) => [key, image])),
    storage,
  });
}

function refusal(work: () => unknown): string {
  try {
    work();
  } catch (thrown) {
    const { fix, kind, message } = thrown as ComposeError;
    if (kind === "data") return `${message}\n${fix}`;
    throw thrown;
  }
  return "applied";
}

describe("anonymous volumes", () => {
  const declared = ["/var/lib/pg/data/"];

  it.each([
    ["", ["db-data"]],
    ["volumes: [a:/var/lib/pg]", ["a", "db-data"]],
    ["volumes: [a:/var/lib/pg/data]", ["a"]],
    ["tmpfs: [/var/lib/pg/data]", []],
    ["volumes: [/data]", ["db-data", "db-data-2"]],
    ["restart: no", ["db-data"]],
    ["scale: 2", ["data-db-0", "data-db-1"]],
    ["deploy: {mode: global}", []],
  ])("{%s} has the claims %j", (db, names) => expect(namesIn(applied({ db }, { declared }))).toEqual(names));

  it("gives replicas claims of their own, and keeps the first when one replica is left", () => {
    const after = applied({ db: "scale: 2" }, { declared });
    expect(workloadsIn(after)).toMatchObject([
      { kind: "StatefulSet", spec: { volumeClaimTemplates: [{ metadata: { name: "data" } }] } },
    ]);
    expect(JSON.stringify(templateOf(after))).not.toContain("claimName");
    expect(applied({ db: "scale: 2" }, { declared, after }).objects).toEqual(after.objects);
    expect(namesIn(applied({ db: "" }, { declared, after }))).toEqual(["data-db-0"]);
  });

  it("shares them through volumes_from", () => {
    expect(applied({ db: "", dump: "volumes_from: [db]" }, { declared }).volumes).toMatchObject([
      { claim: "db-data", mounts: [{ service: "db" }, { service: "dump" }] },
    ]);
  });

  it("starts empty after down, unless the old one is reused", () => {
    const claims = claimsIn(applied({ db: "" }, { declared }));
    claims[0]!.metadata.annotations![VOLUME_ANNOTATIONS.source] = ORPHANED_VOLUME;
    expect(namesIn(applied({ db: "" }, { declared, claims }))).toEqual(["db-data-2"]);
    expect(namesIn(applied({ db: "" }, { declared, claims, reuse: ["db-data"] }))).toEqual(["db-data"]);
  });

  it.each([
    ["postgres:15", "/var/lib/postgresql/data"],
    ["postgres:18", "/var/lib/postgresql"],
    ["redis", "/data"],
  ])("assumes the VOLUME of %s without a cluster", (image, target) => {
    const { report, volumes } = convert(projectOf(`services: {db: {image: "${image}"}}`), { target: "kubernetes" });
    expect(volumes).toMatchObject([{ mounts: [{ target }] }]);
    expect(report.map(({ reason }) => reason).join()).toContain("not inspected");
  });
});

describe("named volumes", () => {
  it.each([
    ["a: {}", "shop_a"],
    ["a: {name: other}", "other"],
  ])("{%s} comes from the Docker volume %s", (volumes, dockerVolume) => {
    expect(applied({ db: "volumes: [a:/d]" }, { volumes }).volumes).toMatchObject([
      { claim: "a", origin: { dockerVolume } },
    ]);
  });

  it.each([
    ["a: {external: true}", "tri volume import a docker:a -p shop"],
    ["a: {driver_opts: {type: cifs, device: //nas/x}}", "cannot mount a volume of the type cifs"],
    ["a: {driver: rclone}", "cannot mount a volume of the type rclone"],
  ])("refuses {%s}", (volumes, text) => {
    expect(refusal(() => applied({ db: "volumes: [a:/d]" }, { volumes }))).toContain(text);
  });

  it("keeps a tmpfs in memory, unless pods share it or it has a claim", () => {
    const volumes = "a: {driver_opts: {type: tmpfs, device: tmpfs, o: 'size=8m,uid=1'}}";
    const db = "volumes: [a:/d]";
    const alone = applied({ db }, { volumes });
    expect(namesIn(alone)).toEqual([]);
    expect(templateOf(alone).spec?.volumes).toContainEqual(
      expect.objectContaining({ emptyDir: { medium: "Memory", sizeLimit: "8Mi" } }),
    );
    for (const web of [db, "volumes_from: [db]"]) expect(namesIn(applied({ db, web }, { volumes }))).toEqual(["a"]);
    expect(namesIn(applied({ db }, { volumes, after: applied({ db }) }))).toEqual(["a"]);
  });

  it("binds the folder that driver_opts names", () => {
    const volumes = "a: {driver_opts: {type: none, o: bind, device: /mnt/a}}";
    expect(applied({ db: "volumes: [a:/d]" }, { volumes, machine: HERE }).volumes).toMatchObject([
      { claim: "a", folder: { path: "/mnt/a" } },
    ]);
  });
});

describe("bind mounts", () => {
  const db = "user: 7, volumes: [./data:/var/lib/db]";

  it("are the folder itself on a shared machine, which no init container touches", () => {
    const conversion = applied({ db }, { files: ROWS, machine: HERE });
    expect(conversion.volumes).toMatchObject([
      { origin: undefined, folder: { path: "/shop/data", node: "one", isNew: true } },
    ]);
    expect(templateOf(conversion).spec.initContainers).toBeUndefined();
  });

  it("keep their mode when the next apply comes from another machine", () => {
    for (const [first, second] of [
      [HERE, undefined],
      [undefined, HERE],
    ]) {
      const services = { db, web: "volumes: [./conf:/etc/conf.d:ro, ./conf/a.conf:/a.conf]" };
      const files = { ...ROWS, "conf/a.conf": "a" };
      const after = applied(services, { files, machine: first });
      expect(applied(services, { files, machine: second, after }).objects).toEqual(after.objects);
    }
  });

  it.each([
    ["./data:/d", { "data/big": "x".repeat(2 ** 20 + 1) }, "/shop/data"],
    ["./data:/d:ro", { "data/big": "x".repeat(2 ** 20 + 1) }, "/shop/data"],
    ["./config:/config", { "config/app.yml": "a" }, "/shop/config"],
    ["./acme.json:/etc/acme.json", { "acme.json": "{}" }, "/shop/acme.json"],
  ])("%s is copied into a claim elsewhere", (mount, files, folder) => {
    expect(applied({ db: `volumes: [${mount}]` }, { files }).volumes).toMatchObject([{ origin: { folder } }]);
  });

  it("share one claim if one folder is inside the other", () => {
    const conversion = applied(
      { db: "volumes: [./data/pg:/d]", dump: "volumes: [./data:/all:ro]" },
      { files: { "data/pg/a": "" } },
    );
    expect(conversion.volumes).toMatchObject([{ origin: { folder: "/shop/data" } }]);
    expect(templateOf(conversion).spec.containers[0]!.volumeMounts).toMatchObject([{ subPath: "pg" }]);
  });

  it.each([
    ["./data/", "/shop/x/../data", "/home/ada"],
    ["${HOME}/pg", "${HOME}/pg", "/home/runner"],
    ["/home/ada/pg", "~/pg", "/home/ada"],
  ])("keep their claim when %s becomes %s with the home %s", (before, now, home) => {
    const after = applied({ db: `volumes: ["${before}:/data"]` });
    expect(applied({ db: `volumes: ["${now}:/data"]` }, { after, home }).objects).toEqual(after.objects);
  });

  it("give a private file to its reader, with its mode", () => {
    const { spec } = templateOf(applied({ web: "user: 7, volumes: [./a.key:/k:ro]" }, { files: { "a.key": "k" } }));
    expect(spec.volumes).toContainEqual(
      expect.objectContaining({
        secret: expect.objectContaining({ items: [expect.objectContaining({ mode: 0o600 })] }),
      }),
    );
    expect(spec.initContainers![1]!.args).toContain("7:0");
  });
});

describe.each([
  ["a shared machine", HERE],
  ["other machines", undefined],
])("configuration on %s", (_, machine) => {
  const edited = (mount: string, file: string): [Conversion, Conversion] => {
    const services = { web: `expose: [80], volumes: [${mount}]` };
    const files = { "etc/app.yml": "a", [file]: "1" };
    const after = applied(services, { machine, files });
    return [after, applied(services, { machine, after, files: { ...files, [file]: "2" } })];
  };

  it.each([
    ["./nginx.conf:/etc/nginx/nginx.conf", "nginx.conf"],
    ["./nginx.conf:/etc/nginx/nginx.conf:ro", "nginx.conf"],
    ["./conf.d:/etc/nginx/conf.d", "conf.d/a.conf"],
    ["./conf.d:/etc/nginx/conf.d:ro", "conf.d/a.conf"],
  ])("an edit of %s starts a new pod beside the old one", (mount, file) => {
    const [before, now] = edited(mount, file);
    expect(templateOf(now)).not.toEqual(templateOf(before));
    expect(workloadsIn(now)).toMatchObject([{ kind: "Deployment", spec: { strategy: { type: "RollingUpdate" } } }]);
    const stored = (conversion: Conversion): string[] =>
      conversion.objects.flatMap(({ kind, metadata }) => (kind === "ConfigMap" ? metadata.name : []));
    expect(stored(now).filter((name) => stored(before).includes(name))).toEqual([]);
  });

  it.each([
    ["./acme.json:/acme.json", "acme.json"],
    ["./app.db:/app/app.db", "app.db"],
    ["./etc:/etc/traefik", "etc/acme.json"],
    ["./data:/var/lib/pg/data", "data/postgresql.conf"],
  ])("a write to %s restarts nothing", (mount, file) => {
    const [before, now] = edited(mount, file);
    expect(now.objects).toEqual(before.objects);
  });
});

describe("an apply that would hide data", () => {
  const files = { ...ROWS, "other/a": "" };
  const declared = ["/d"];

  it.each([
    ["a renamed volume", { db: "volumes: [a:/d]" }, { db: "volumes: [b:/d]" }, "a"],
    ["a renamed service", { db: "" }, { pg: "" }, "db-d"],
    ["a changed path", { db: "volumes: [./data:/d]" }, { db: "volumes: [./other:/d]" }, "db-d"],
    ["a folder that became a volume", { db: "volumes: [./data:/d]" }, { db: "volumes: [a:/d]" }, "db-d"],
    ["a volume that got a name", { db: "" }, { db: "volumes: [a:/d]" }, "db-d"],
    ["a removed mount", { db: "volumes: [a:/d]" }, { db: "" }, "a"],
  ])("stops for %s, also after down, and has two ways to proceed", (_, before, now, claim) => {
    const options = { declared, files, after: applied(before, { declared, files }) };
    const service = Object.keys(now)[0]!;
    const text = new RegExp(`--reuse-volume ${claim}\`[^]*--switch-volumes ${service}\``);
    expect(refusal(() => applied(now, options))).toMatch(text);
    if (before.db !== "") expect(refusal(() => applied(now, { ...options, workloads: [] }))).toMatch(text);

    const reused = applied(now, { ...options, reuse: [claim] });
    expect(namesIn(reused)).toEqual([claim]);
    expect(applied(now, { ...options, after: reused }).objects).toEqual(reused.objects);

    const switched = applied(now, { ...options, switched: [service] });
    expect(namesIn(switched)).not.toContain(claim);
    const claims = [...claimsIn(options.after), ...claimsIn(switched)];
    expect(applied(now, { ...options, after: switched, claims }).objects).toEqual(switched.objects);
  });

  it("stops for another folder of the machine, unless the old one was moved", () => {
    const after = applied({ db: "volumes: [./data:/d]" }, { files, machine: HERE });
    const now = { db: "volumes: [./other:/d]" };
    expect(refusal(() => applied(now, { files, machine: HERE, after }))).toContain("its data in the folder /shop/data");
    expect(refusal(() => applied(now, { after }))).toContain("its data in the folder /shop/data");
    expect(refusal(() => applied(now, { files: { "other/rows": "1" }, machine: HERE, after }))).toBe("applied");
  });

  it("stops when a new image moves its VOLUME, and when replicas would start empty", () => {
    const after = applied({ db: "" }, { declared: ["/pg/data"] });
    expect(refusal(() => applied({ db: "" }, { declared: ["/pg"], after }))).toContain("volume db-data");
    expect(refusal(() => applied({ db: "scale: 2" }, { declared: ["/pg/data"], after }))).toContain(
      "tri volume export",
    );
  });

  it("lets a renamed service keep its named volume and its folder", () => {
    const keys = "volumes: [a:/a, ./data:/d]";
    const after = applied({ db: keys }, { files });
    expect(namesIn(applied({ pg: keys }, { files, after }))).toEqual(namesIn(after));
  });
});

describe("a project whose workloads were not converted", () => {
  function deployed(mounts: Record<string, string>): Pick<Storage, "claims" | "workloads"> {
    const names = Object.values(mounts);
    const volumeMounts = Object.entries(mounts).map(([mountPath, name]) => ({ name, mountPath }));
    const volumes = names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
    const spec = { template: { spec: { containers: [{ image: "app", volumeMounts }], volumes } } };
    return {
      claims: names.map((name) => ({ metadata: { name }, spec: {} })),
      workloads: [{ metadata: { name: "db" }, spec } as KubeObject],
    };
  }

  it("does not discard the data in a VOLUME when the image changes, or when a mount is added", () => {
    const options = { ...deployed({}), declared: ["/data"], machine: HERE };
    expect(refusal(() => applied({ db: "volumes: [a:/data]" }, options))).toContain("| tri volume import a -");
    const folder = { db: "volumes: [./data:/data]" };
    expect(refusal(() => applied(folder, options))).toMatch(/\| \(mkdir -p '\S*\/data' && tar -x/);
    expect(namesIn(applied(folder, { ...options, files: ROWS }))).toEqual(["db-data"]);
    (options.workloads[0] as StatefulSet).spec.template.spec.containers[0]!.image = "older";
    expect(refusal(() => applied({ db: "" }, options))).toContain("the running pod");
  });

  it("does not replace a pod whose VOLUME has no claim, until its data is imported", () => {
    const options = { ...deployed({}), declared: ["/data"] };
    expect(refusal(() => applied({ db: "" }, options))).toMatch(/tar -c -C \/data \. \| tri volume import db-data/);
    const claims = [{ metadata: { name: "db-data" }, spec: {} }];
    expect(namesIn(applied({ db: "" }, { ...options, claims }))).toEqual(["db-data"]);
  });
});

it("never takes the folder of a new claim from the annotations of another", () => {
  const annotations = { [VOLUME_ANNOTATIONS.source]: "folder:./one\nfolder:./two", [VOLUME_ANNOTATIONS.folder]: "/" };
  const claims = [{ metadata: { name: "forged", annotations }, spec: {} }];
  const apply = () => applied({ db: "volumes: [./one:/one, ./two:/two]" }, { claims, machine: HERE });
  expect(refusal(apply)).toContain("the volume forged is recorded for two different mounts");
});

describe("writers of a volume", () => {
  const writersOf = (keys: string): string | undefined => {
    const project = projectOf(`services: {s: {${keys}}}\nvolumes: {a: {}}`);
    return workloadsIn(convert(project, { target: "trireme" }))[0]!.metadata.annotations?.["trireme.dev/writers"];
  };

  it.each([
    ["image: app, volumes: ['a:/data']", "one"],
    ["image: app, volumes: ['a:/data:ro']", undefined],
    ["image: app, volumes: ['a:/data'], scale: 2", "many"],
    ["image: app, volumes: ['a:/data'], x-trireme: {writers: many}", "many"],
    ["image: redis, volumes: ['a:/data'], scale: 2, x-trireme: {writers: many}", "many"],
  ])("%s: %s", (keys, writers) => expect(writersOf(keys)).toBe(writers));

  it.each([
    "image: redis, scale: 2",
    "image: redis, x-trireme: {autoscale: {max: 2}}",
    "image: redis, hostname: db, deploy: {update_config: {order: start-first}}",
    "image: app, scale: 2, x-trireme: {writers: one}",
  ])("refuses %s", (keys) => {
    expect(refusal(() => writersOf(`${keys}, volumes: ['a:/data']`))).toMatch(/write the volume a,[^]*writers: many/);
  });
});

describe("a folder that the project has been given", () => {
  const reader = { web: "volumes: [./data:/site:ro]" };
  const writer = { web: "volumes: [./data:/site]" };
  const folder = { volumeName: "pv", path: "/shop/data", node: "one", readOnly: true };
  const here = { files: ROWS, machine: HERE, folders: [folder] };

  it("stays mounted if a tenant makes the workload look like a copy", () => {
    const after = applied(reader, { files: ROWS });
    expect(applied(reader, { ...here, after }).volumes).toMatchObject([{ folder: { path: folder.path } }]);
  });

  it("is named to another machine only while its volume has that path", () => {
    const after = applied(writer, { files: ROWS, machine: HERE });
    const { claim } = after.volumes[0]!;
    const notesAt = (path: string): string => {
      const folders = [{ ...folder, volumeName: `shop.${claim}.1`, path }];
      return JSON.stringify(applied(writer, { files: ROWS, after, folders }).report);
    };
    expect(notesAt(folder.path)).toContain("stays the folder /shop/data of the cluster's machine");
    expect(notesAt("/var/lib/restored")).toContain(`stays in the volume ${claim};`);
  });

  it("is not copied into a tenant's claim", () => {
    const after = applied(writer, { files: ROWS });
    expect(refusal(() => applied(writer, { ...here, after }))).toContain("--switch-volumes web");
    expect(applied(writer, { ...here, after, switched: ["web"] }).volumes[0]!.folder?.path).toBe(folder.path);
  });

  it("gets the mode of the file, but stays writable for a deployed writer", () => {
    const written = applied(writer, here);
    const read = applied(reader, { ...here, after: written });
    const changes = (next: Conversion, readOnly: boolean, live = next) =>
      folderModeChanges(next.volumes, [{ ...folder, readOnly }], workloadsIn(live));
    expect(changes(read, true, written)).toEqual([]);
    expect(changes(read, false)).toEqual([folder]);
    expect(changes(read, false, written)).toEqual([{ ...folder, writer: "web" }]);
    expect(changes(written, true)).toEqual([{ ...folder, readOnly: false }]);
    // On another machine, the path comes from the claim.
    expect(changes(applied(writer, { files: ROWS, after: written }), true)).toEqual([]);
  });
});

it("keeps the domain of a hostname", () => {
  const { metadata } = templateOf(applied({ db: "hostname: mail.shop.test" }));
  expect(metadata?.annotations).toMatchObject({ "trireme.dev/fqdn": "mail.shop.test" });
});

it("keeps the hostname of replicas with anonymous volumes", () => {
  const project = projectOf("services: {web: {image: app, hostname: own, scale: 2, volumes: [/a]}}");
  const template = { metadata: { annotations: { "trireme.dev/hostname": "own" } } };
  expect(workloadsIn(convert(project, { target: "trireme" }))).toMatchObject([
    { kind: "StatefulSet", spec: { template } },
  ]);
});
