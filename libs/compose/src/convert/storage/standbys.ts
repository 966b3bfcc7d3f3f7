/** The key `x-trireme.standbys`. docs/reference/standbys.md has its rules. */
import { claimsOf, podSpecOf } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, PATRONI_PORT, postgresMajor, writtenVolumes } from "@trireme/contracts";
import { baseName, isWithin, resolvePath } from "../../files.ts";
import type { Value } from "../../value.ts";
import type { Claim, Context, Service } from "../context.ts";
import { literal, variablesOf } from "../environment.ts";
import { standbysOf } from "../images.ts";
import { containerPorts } from "../ports.ts";
import { classOf } from "./classes.ts";
import { allowForStart } from "../readiness.ts";

/** A member may have to wait for the lock of a former primary, and then for the recovery of the next. */
const START_SECONDS = 120;
const MIN_MAJOR = 13;
const KEY = "x-trireme.standbys";
const ONE_SERVER = "remove this key: the standbys are the other pods of the service";
const OWN_NETWORK = "remove this key: each member needs an address of its own, and the API";

/** The keys that contradict standbys: the only value that does not, and the fix. */
const CONFLICTS: Readonly<Record<string, readonly [RegExp, string]>> = {
  scale: [/^1$/, ONE_SERVER],
  "deploy.replicas": [/^1$/, ONE_SERVER],
  "deploy.mode": [/^replicated$/, ONE_SERVER],
  "x-trireme.autoscale": [/^-$/, ONE_SERVER],
  "x-trireme.kind": [/^StatefulSet$/, ONE_SERVER],
  "x-trireme.schedule": [/^-$/, ONE_SERVER],
  "x-trireme.writers": [/^one$/, ONE_SERVER],
  network_mode: [/^(?:bridge|default)$/, OWN_NETWORK],
};

/** Marks the pod of a service with standbys, or throws a ComposeError. All volumes must have been converted. */
export function convertStandbys(context: Context, service: Service): void {
  const { pod, source } = service;
  const count = standbysOf(source);
  if (count === 0) return;
  if (context.isPortable)
    source.require(KEY).fail("other clusters cannot run standbys", "remove this key, which gives one database");
  for (const [key, [allowed, fix]] of Object.entries(CONFLICTS)) {
    const value = source.given(key);
    if (value && !allowed.test(value.text)) value.fail(`it cannot be combined with ${KEY}`, fix, "key");
  }
  const guest = [...context.services.values()].find((one) => one !== service && one.pod === pod);
  guest?.source
    .require("network_mode")
    .fail(`${service.key} has standbys, and runs alone in its pods`, `remove this key, and connect to ${service.key}`);
  if (containerPorts(source).some(({ port }) => port === PATRONI_PORT))
    source.require(KEY).fail(`the members need port ${PATRONI_PORT} for themselves`, "remove it from ports and expose");
  convertCommand(service);
  checkCommits(context, service);
  const claim = dataClaim(context, service);
  checkClaim(context, service, claim);
  checkMajor(context, service, claim);
  if (service.container.livenessProbe)
    service.note("x-trireme.restart_unhealthy", "ignored", "it would end the first copy of a standby");
  allowForStart(service, START_SECONDS);
  pod.standbys = { count, claim: claim.name };
}

/** Patroni takes the place of the program `postgres`, so the entrypoint must look that name up in PATH. */
function convertCommand({ container, image, source }: Service): void {
  const at = (key: string): Value => source.get(key) ?? source.get("image") ?? source.require(KEY);
  const official = "the official image postgres, or one that is built from it";
  if (image !== undefined && image.postgres === undefined)
    at("image").fail("standbys need an image of PostgreSQL that sets PGDATA", `use ${official}`);
  const entrypoint = container.command ?? image?.postgres?.entrypoint;
  if (entrypoint !== undefined && (entrypoint.length !== 1 || baseName(entrypoint[0]!) !== "docker-entrypoint.sh")) {
    at("entrypoint").fail(
      `the entrypoint "${entrypoint.join(" ")}" may start PostgreSQL without its standbys`,
      `keep docker-entrypoint.sh of ${official}; put first steps into /docker-entrypoint-initdb.d`,
    );
  }
  const command = container.args ?? (container.command ? [] : image?.postgres?.command);
  if (command === undefined) return;
  if (!/^(?:postgres$|-)/.test(command[0] ?? "")) {
    at("command").fail(
      `the command "${command.join(" ")}" may start PostgreSQL without its standbys`,
      'use "postgres" without a path or a shell, as in "postgres -c max_connections=200"',
    );
  }
  if (command.some((word) => /^-D|^(?:-c|--)?data[_-]directory=/.test(word)))
    at("command").fail("standbys replicate the folder PGDATA", "name the folder in that variable instead");
  const option = command.find((word) => /^-(?![cNBphk]|[il]$|-[\w.-]+=)/.test(word));
  if (option !== undefined) at("command").fail(`Patroni cannot pass on ${option}`, "write it as -c NAME=VALUE");
  // The kit becomes the container's command, and needs those of the image.
  if (container.command === undefined && entrypoint !== undefined) container.command = entrypoint.map(literal);
  container.args ??= command.map(literal);
}

function checkCommits({ warnings }: Context, { container, key }: Service): void {
  const values = container.args?.flatMap((word) => /^(?:-c|--)?synchronous[_-]commit=(.*)/i.exec(word)?.[1] ?? []);
  const value = values?.at(-1) ?? "on";
  if (/^(?:off|local|false|no|0)$/i.test(value))
    warnings.add(
      `${key} has synchronous_commit=${value}, so a failover can lose acknowledged rows; remove that option`,
    );
}

/** Returns the claim with PGDATA. Fails if the service has another one, or writes a path of its node. */
function dataClaim({ claims }: Context, service: Service): Claim {
  const { container, image, pod, source } = service;
  const claimAt = (volume: string | undefined): Claim | undefined =>
    claims.get(pod.spec.volumes?.find(({ name }) => name === volume)?.persistentVolumeClaim?.claimName ?? "");
  const isNamed = (claim: Claim | undefined): claim is Claim => /^(?:volume|docker):/.test(claim?.sources[0] ?? "");
  const mounts = container.volumeMounts ?? [];
  const folder = new Map(variablesOf(source, "environment")).get("PGDATA") || image?.postgres?.variables.get("PGDATA");
  // The mounts are sorted by path. Without an inspected image, PGDATA is unknown.
  const data = folder
    ? mounts.findLast(({ mountPath }) => isWithin(resolvePath("/", folder), mountPath))
    : mounts.find(({ name, readOnly }) => !readOnly && isNamed(claimAt(name)));
  const claim = claimAt(data?.name);
  const placeOf = (path = ""): Value =>
    source.list("volumes").find((one) => one.get("target")?.text === path) ?? source.require(KEY);
  if (!isNamed(claim) || data?.readOnly) {
    return placeOf(data?.mountPath).fail(
      `standbys need ${folder ?? "PGDATA"} in a named volume, and not in a bind mount or an anonymous volume`,
      "mount a named volume there; if the database has data, `tri up` then shows how to keep it",
    );
  }
  for (const mount of mounts) {
    const isWritten = writtenVolumes(pod.spec, [{ ...container, volumeMounts: [mount] }]).length > 0;
    if (claimAt(mount.name) === claim || !(isWritten || claimAt(mount.name))) continue;
    placeOf(mount.mountPath).fail(
      `only the volume ${claim.name} is replicated, so the standbys would lack the files of ${mount.mountPath}`,
      "remove that mount, or make it a tmpfs; for init scripts and settings of at most 1 MiB, add :ro",
    );
  }
  return claim;
}

function checkClaim(context: Context, service: Service, claim: Claim): void {
  const { definition, existing, folder, mounts, name, nfs } = claim;
  const provisioner = existing?.provisioner ?? classOf(context, claim)?.provisioner ?? LOCAL_PATH_PROVISIONER;
  if (folder !== undefined || nfs !== undefined || provisioner !== LOCAL_PATH_PROVISIONER) {
    const move = `run \`tri volume move ${name} --class local-path -p ${context.project.name}\` if it has data`;
    definition.fail(
      `${service.key} has standbys, which need a volume of their own on the nodes' disks`,
      `set "x-trireme: { storage_class: local-path }" on the volume, and ${move}`,
    );
  }
  const other = mounts.find((one) => one.service !== service.name);
  if (other !== undefined) {
    definition.fail(
      `${service.key} has standbys, so ${other.service} cannot mount its volume`,
      `remove that mount, and connect to ${service.key} instead, as pg_dump does`,
    );
  }
}

function checkMajor({ storage }: Context, service: Service, claim: Claim): void {
  const running = storage?.workloads.flatMap((one) => podSpecOf(one) ?? []);
  const from = postgresMajor(running?.find((spec) => claimsOf(spec).includes(claim.name))?.containers[0]?.image);
  const to = service.image?.postgres?.variables.get("PG_MAJOR") ?? postgresMajor(service.container.image);
  const image = service.source.get("image") ?? service.source;
  if (Number(to) < MIN_MAJOR)
    image.fail(`standbys need PostgreSQL ${MIN_MAJOR} or later`, "upgrade first (docs/guides/postgres-upgrade.md)");
  if (from === undefined || to === undefined || from === to) return;
  image.fail(
    `PostgreSQL ${to} cannot start on the data of ${from}`,
    `keep version ${from}, or dump the database and load it into a new volume (docs/guides/postgres-upgrade.md)`,
    "data",
  );
}
