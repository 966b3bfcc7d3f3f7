/** A version of a project, and its compose file. Pure. */

/** Servers wait for all tasks. A job has a schedule. */
export type Role = "server" | "worker" | "task" | "job";

/** The image does not exist, or the program exits with 1, never listens or ends, or responds with 500. */
export type Flaw = "missing" | "exits" | "hangs" | "errors";

export interface Service {
  role: Role;
  /** The tag of the image. */
  tag: number;
  /** A variable, which a server also puts on its page. */
  version: number;
  flaw?: Flaw | undefined;
  /** The port on which a server listens, after `bootSeconds`. */
  port?: number;
  bootSeconds?: number;
  published?: number | undefined;
  host?: string | undefined;
  replicas?: number | undefined;
  autoscale?: { readonly min: number; readonly max: number } | undefined;
  volume?: string | undefined;
  order?: "start-first" | "stop-first" | undefined;
  restart?: string | undefined;
  schedule?: keyof typeof SCHEDULES;
}

/** The services of a project, by name. */
export type Version = Record<string, Service>;

export const MINUTE_MS = 60_000;

/** Whether a schedule has a run in a minute, counted from 1970. The oracle does not use the product's parser. */
export const SCHEDULES = {
  "* * * * *": (): boolean => true,
  "*/2 * * * *": (minute: number): boolean => minute % 2 === 0,
  "0 0 29 2 *": (minute: number): boolean => new Date(minute * MINUTE_MS).toISOString().includes("-02-29T00:00"),
};

/** The built-in image, which has busybox and the tags 1 and 2. */
const REPOSITORY = "trireme.local/hello";
export const MISSING_IMAGE = `${REPOSITORY}:0`;

export const imageOf = ({ flaw, tag }: Service): string =>
  flaw === "missing" ? MISSING_IMAGE : `${REPOSITORY}:${tag}`;

/** The program of all services. `kubelet.ts` has its model. The first container on a volume gives it an identifier. */
const PROGRAM = `
case $FLAW in exits) exit 1 ;; hangs) exec sleep 3600 ;; esac
case $ROLE in task | job) exec sleep 1 ;; worker) exec sleep 3600 ;; esac
sleep $BOOT
mkdir -p /site/cgi-bin
cd /site
[ -d /data ] && ln -s $(cat /proc/sys/kernel/random/uuid) /data/id
if [ "$FLAW" = errors ]; then
  printf '#!/bin/sh\\necho Status: 500 X; echo\\n' >cgi-bin/index.cgi
  chmod +x cgi-bin/index.cgi
else
  echo $NAME $VERSION $(readlink /data/id) >index.html
fi
exec httpd -f -p $PORT
`;

export function environmentOf(name: string, service: Service): Record<string, string | number | undefined> {
  const { bootSeconds, flaw, port, role, version } = service;
  return { NAME: name, ROLE: role, VERSION: version, PORT: port, BOOT: bootSeconds, FLAW: flaw };
}

export const namesOf = (version: Version, role: Role): string[] =>
  Object.keys(version).filter((name) => version[name]!.role === role);

/** Returns the hosts and the published ports, such as `:8000`, each with the name of its service. */
export function addressesOf(version: Version): Map<string, string> {
  const addresses = new Map<string, string>();
  for (const [name, { host, published }] of Object.entries(version)) {
    if (host !== undefined) addresses.set(host, name);
    if (published !== undefined) addresses.set(`:${published}`, name);
  }
  return addresses;
}

export const fewestPods = ({ autoscale, replicas = 1 }: Service): number => autoscale?.min ?? replicas;
export const mostPods = ({ autoscale, replicas = 1 }: Service): number => autoscale?.max ?? replicas;

export function composeFile(project: string, version: Version): string {
  const tasks = namesOf(version, "task").map((name) => [name, { condition: "service_completed_successfully" }]);
  const services = Object.entries(version).map(([name, service]) => {
    const { autoscale, host, order, port, published, replicas, restart, role, schedule, volume } = service;
    const keys = {
      image: imageOf(service),
      entrypoint: ["sh", "-c", PROGRAM.replaceAll("$", () => "$$")],
      environment: environmentOf(name, service),
      stop_grace_period: "1s",
      restart,
      ports: published && [`${published}:${port}`],
      expose: port && (host ?? published) === undefined ? [`${port}`] : undefined,
      volumes: volume && [`${volume}:/data`],
      depends_on: role === "server" && tasks.length > 0 ? Object.fromEntries(tasks) : undefined,
      deploy: { replicas, update_config: order && { order } },
      "x-trireme": { autoscale, schedule, ...(host && { host, port, https: false }) },
    };
    return [name, keys];
  });
  const volumes = Object.values(version).flatMap(({ volume }) => (volume === undefined ? [] : [[volume, {}]]));
  const file = { name: project, services: Object.fromEntries(services), volumes: Object.fromEntries(volumes) };
  return JSON.stringify(file, undefined, 2);
}
