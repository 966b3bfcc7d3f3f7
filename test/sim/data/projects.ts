import type { Prng } from "@trireme/base";
import { type Conversion, type Files, type ProjectVersion, convert, loadProject } from "@trireme/compose";
import { FENCING } from "@trireme/contracts";
import { pick } from "../control/scenario.ts";

export const MAX_LOSS_MS = 60_000;

export interface Service {
  readonly name: string;
  readonly volumes: readonly string[];
  /** In GiB. All services but the database have the same size, so that it is evident which of them fit. */
  readonly memory: 0 | 1;
  /** Whether its pod must have ended before a replacement starts. */
  readonly isFenced: boolean;
  protection: "none" | "max_loss" | "standbys";
  version: number;
  dependsOn?: Service;
}

export interface Project {
  readonly name: string;
  readonly services: readonly Service[];
}

export const claimsOf = ({ name }: Project, { volumes }: Service): string[] => volumes.map((one) => `${name}/${one}`);

/** Returns where a service mounts a volume. */
export const targetOf = ({ name }: Service, volume: string): string =>
  `/var/lib/${name === "db" ? "postgresql" : name}/${volume}`;

/** Returns a service with one volume, or with two. */
function generateService(prng: Prng, name: string, volume: string): Service {
  const volumes = prng.int(0, 3) === 0 ? [volume, `${volume}-index`] : [volume];
  return { name, volumes, memory: 0, isFenced: false, protection: "none", version: 1 };
}

/** Returns a project that fits beside all others. */
export function generateDockerProject(prng: Prng, name: string): Project {
  const services = [generateService(prng, "web", "files"), generateService(prng, "queue", "spool")];
  return { name, services: services.slice(0, prng.int(1, 2)) };
}

/** Returns projects with four services that need memory, and perhaps a database. */
export function generateProjects(prng: Prng, hasDatabase: boolean): Project[] {
  const protections = pick<Service["protection"][]>(prng, [
    ["max_loss"],
    ["max_loss", "none"],
    ["max_loss", "none", "none"],
  ]);
  const service = (name: string, volume: string): Service => ({
    ...generateService(prng, name, volume),
    memory: 1,
    isFenced: name !== "db" && prng.int(0, 4) === 0,
    protection: pick(prng, protections),
  });
  const database: Service = {
    ...service("db", "data"),
    volumes: ["data"],
    memory: 0,
    protection: pick(prng, ["standbys", "standbys", "none"]),
  };
  return [
    {
      name: "shop",
      services: [service("web", "uploads"), service("queue", "spool"), ...(hasDatabase ? [database] : [])],
    },
    { name: "blog", services: [service("web", "posts")] },
    { name: "wiki", services: [service("web", "pages")] },
  ];
}

function composeFile({ services }: Project): string {
  const file = { services: {} as Record<string, object>, volumes: {} as Record<string, object> };
  for (const service of services) {
    const { dependsOn, isFenced, memory, name, protection, version, volumes } = service;
    file.services[name] = {
      image: name === "db" ? `postgres:17.${version}` : `${name}:${version}`,
      restart: "always",
      volumes: volumes.map((volume) => `${volume}:${targetOf(service, volume)}`),
      ...(dependsOn && { depends_on: [dependsOn.name] }),
      ...(isFenced && { annotations: { [FENCING]: "true" } }),
      ...(memory > 0 && { mem_reservation: `${memory}g` }),
      ...(protection === "standbys" && { "x-trireme": { standbys: 2 } }),
    };
    for (const volume of volumes)
      file.volumes[volume] = protection === "max_loss" ? { "x-trireme": { max_loss: `${MAX_LOSS_MS / 1000}s` } } : {};
  }
  return JSON.stringify(file);
}

/** Converts the project's compose file, as `tri up` does. */
export function conversionOf(project: Project): Conversion {
  const path = `/${project.name}/compose.yaml`;
  const content = Buffer.from(composeFile(project));
  const files: Files = {
    stat: (one) => (one === path ? { type: "file", bytes: content.length, mode: 0o644, uid: 0, gid: 0 } : undefined),
    read: () => content,
    list: () => [],
  };
  return convert(loadProject({ paths: [path], files, environment: new Map() }), { target: "trireme" });
}

export function convertProject(project: Project): ProjectVersion {
  const { declared, name, objects } = conversionOf(project);
  return { name, objects, inactive: [], declared: declared.services, pins: {} };
}
