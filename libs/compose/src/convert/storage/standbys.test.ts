/** Goal: the key gives members that only the primary's clients reach, or an error with its fix. Method: examples. */
import { type KubeObject, type NetworkPolicy, type Service, type StatefulSet, claimsOf, podSpecOf } from "@trireme/api";
import {
  PRIMARY_LABELS,
  REPLICATED_CLAIM,
  STANDBYS_LABEL,
  adaptedToCopy,
  selectableLabelsOf,
} from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import type { ConvertOptions } from "../../conversion.ts";
import { imageInfoOf } from "../../deployed/images.ts";
import { oneOffPod } from "../../deployed/one-off.ts";
import { convert } from "../convert.ts";
import { settingsOf, withEdit } from "../../deployed/edits.ts";

const PGDATA = "/var/lib/postgresql/data";
const DATA = `data:${PGDATA}`;
const CONFIG = {
  Entrypoint: ["docker-entrypoint.sh"],
  Cmd: ["postgres"],
  Env: ["PATH=/usr/bin", `PGDATA=${PGDATA}`, "PG_MAJOR=17"],
  Volumes: { [PGDATA]: {} },
};

interface Case extends Partial<ConvertOptions> {
  readonly db?: object;
  readonly config?: object;
  readonly others?: object;
  readonly top?: object;
}

function conversionOf({ config, db, others, top, ...options }: Case = {}) {
  const services = { db: { image: "postgres:17", volumes: [DATA], "x-trireme": { standbys: 2 }, ...db }, ...others };
  const project = projectOf(
    JSON.stringify({ services, volumes: { data: {}, more: {} }, ...top }),
    {
      "init/a.sql": ";",
    },
    { secrets: [] },
  );
  const image = imageInfoOf({ reference: "postgres:17", architectures: [], config: { ...CONFIG, ...config } });
  return convert(project, { target: "trireme", images: new Map([["db", image]]), ...options });
}

const objectsOf = (given?: Case): readonly KubeObject[] => conversionOf(given).objects;

const all = <T>(objects: readonly KubeObject[], kind: string): T[] => objects.filter((one) => one.kind === kind) as T[];
const setOf = (objects: readonly KubeObject[]): StatefulSet => all<StatefulSet>(objects, "StatefulSet")[0]!;
const PLAIN = { "x-trireme": { standbys: 0 } };

it("keeps the claim and the names, and leads them to the primary", () => {
  const db = { ports: ["5432:5432"], hostname: "pg", restart: "always" };
  const plain = objectsOf({ db: { ...db, ...PLAIN } });
  const objects = objectsOf({ db });
  expect(all(objects, "PersistentVolumeClaim")).toEqual(all(plain, "PersistentVolumeClaim"));
  const services = all<Service>(objects, "Service");
  expect(services.map(({ metadata }) => metadata.name)).toEqual(["db", "pg", "db-published"]);
  for (const { spec } of services) {
    expect(spec.selector).toMatchObject(PRIMARY_LABELS);
    expect(selectableLabelsOf(setOf(objects).spec.template)).toMatchObject(spec.selector!);
  }
  expect(setOf(objects).spec).toMatchObject({
    replicas: 3,
    selector: { matchLabels: { [STANDBYS_LABEL]: "2" } },
    template: { metadata: { annotations: { [REPLICATED_CLAIM]: "data" } } },
  });
});

it("admits only members to Patroni's port, and lets them reach the API from an internal network", () => {
  const objects = objectsOf({ top: { networks: { default: { internal: true } } } });
  const { egress, ingress = [] } = all<NetworkPolicy>(objects, "NetworkPolicy")[0]!.spec;
  const open = ingress.filter(
    ({ ports }) => ports?.some(({ port, endPort }) => +port! <= 8008 && 8008 <= endPort!) ?? true,
  );
  expect(open).toEqual([{ from: [{ podSelector: setOf(objects).spec.selector }] }]);
  expect(egress).toContainEqual({ ports: [{ port: 6443, protocol: "TCP" }] });
});

it.each(["", ":ro"])("copies init scripts to each member, also where the folder could be shared (%s)", (mode) => {
  const storage = { claims: [], workloads: [], machine: { node: "a", canShare: true } };
  const objects = objectsOf({ db: { volumes: [DATA, `./init:/docker-entrypoint-initdb.d${mode}`] }, storage });
  expect(claimsOf(podSpecOf(setOf(objects)))).toEqual(["data"]);
});

it("gives a clone and `tri run` the pod of a plain database", () => {
  const db = { restart: "always", healthcheck: { test: "pg_isready" }, environment: { A: "b" } };
  const plain = objectsOf({ db: { ...db, ...PLAIN } });
  const objects = objectsOf({ db });
  const mark = { source: "shop", name: "test", uid: "u", allow: [], verify: false };
  const [wanted, copy] = [plain, objects].map((one) => adaptedToCopy(mark, one).objects);
  expect(all(copy!, "Service")).toEqual(all(wanted!, "Service"));
  expect(setOf(copy!).spec).toMatchObject({ replicas: 1, selector: setOf(plain).spec.selector });
  expect(JSON.stringify(setOf(copy!))).not.toMatch(/patroni|standbys|replicated|AntiAffinity/i);
  const pod = oneOffPod(setOf(objects), "db");
  expect(claimsOf(pod.spec)).toEqual([]);
  expect(pod.spec.containers).toMatchObject([{ command: CONFIG.Entrypoint, args: CONFIG.Cmd, env: [{ name: "A" }] }]);
});

it("lets the web interface edit the variables of the file, and no others", () => {
  const objects = objectsOf();
  expect(settingsOf(objects)).toMatchObject([{ variables: [], secrets: [] }]);
  const edited = withEdit({ objects }, { type: "variable", service: "db", name: "Z", value: "1" }, []);
  expect(setOf(edited).spec).toEqual(setOf(objectsOf({ db: { environment: { Z: "1" } } })).spec);
});

it.each([
  ["-c synchronous_commit=off", 1],
  ["postgres --synchronous-commit=LOCAL", 1],
  ["-c synchronous_commit=off -c synchronous_commit=remote_apply", 0],
])("warns if commits wait for no standby: %s", (command, count) => {
  const { warnings } = conversionOf({ db: { command } });
  expect(warnings.filter((one) => one.includes("a failover can lose acknowledged rows"))).toHaveLength(count);
});

it.each([
  [{ secrets: ["a"] }, true],
  [{ secrets: ["a", { source: "a", target: "/var/run/secrets/b" }] }, false],
  [{ secrets: ["a"], tmpfs: ["/run/secrets/cache"] }, false],
])("mounts /run/secrets as a read-only folder only if no other mount is inside it: %j", (db, isFolder) => {
  const objects = objectsOf({ db, top: { secrets: { a: { file: "init/a.sql" } } } });
  const { volumeMounts = [] } = podSpecOf(setOf(objects))!.containers[0]!;
  expect(volumeMounts.some(({ mountPath }) => mountPath === "/run/secrets")).toBe(isFolder);
});

const classes = [{ metadata: { name: "ceph" }, provisioner: "rbd.csi.ceph.com" }];
const older = JSON.parse(JSON.stringify(setOf(objectsOf({ db: PLAIN }))).replaceAll("postgres:17", "postgres:15"));

it.each<[string, Case]>([
  ["the loss of the only standby", { db: { "x-trireme": { standbys: 1 } } }],
  ['invalid value "5"', { db: { "x-trireme": { standbys: 5 } } }],
  ["other clusters cannot run standbys", { target: "kubernetes" }],
  ["scale: it cannot be combined", { db: { scale: 2 } }],
  ["autoscale: it cannot be combined", { db: { "x-trireme": { standbys: 2, autoscale: { max: 3 } } } }],
  ["network_mode: it cannot be combined", { db: { network_mode: "host" } }],
  ["runs alone in its pods", { others: { side: { image: "x", network_mode: "service:db" } } }],
  ["need port 8008", { db: { ports: ["8008:8008"] } }],
  ["an image of PostgreSQL that sets PGDATA", { config: { Env: [] } }],
  ['the entrypoint "/start.sh"', { config: { Entrypoint: ["/start.sh"] } }],
  ['the entrypoint "sh -c x"', { db: { entrypoint: "sh -c x" } }],
  ['the command ""', { db: { entrypoint: "docker-entrypoint.sh" } }],
  ['the command "/usr/bin/postgres"', { db: { command: "/usr/bin/postgres" } }],
  ["replicate the folder PGDATA", { db: { command: "-c data_directory=/x" } }],
  ["cannot pass on -F", { db: { command: "postgres -N 9 --work_mem=1MB -F" } }],
  ["PostgreSQL 13 or later", { config: { Env: [`PGDATA=${PGDATA}`, "PG_MAJOR=12"] } }],
  ["in a named volume", { db: { volumes: [`./pg:${PGDATA}`] } }],
  ["in a named volume", { db: { volumes: [] } }],
  ["in a named volume", { db: { volumes: ["data:/var/lib/postgresql"] } }],
  ["need /other in a named volume", { db: { environment: { PGDATA: "/other" } } }],
  ["lack the files of /wal", { db: { volumes: [DATA, "more:/wal"] } }],
  ["on the nodes' disks", { classes, top: { volumes: { data: { "x-trireme": { storage_class: "ceph" } } } } }],
  ["dump cannot mount its volume", { others: { dump: { image: "x", volumes: ["data:/d:ro"] } } }],
  ["17 cannot start on the data of 15", { storage: { claims: [], workloads: [older] } }],
])("refuses with: %s", (message, given) => {
  expect(() => objectsOf(given)).toThrow(message);
});
