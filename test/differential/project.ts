/** The compose projects that scenarios consist of, and their files. Pure. */
import { stringify } from "yaml";

export const IMAGES = { plain: "test.invalid/probe:1", withVolume: "test.invalid/probe:2" };

export const GATEWAY = "host.docker.internal";

interface Values {
  /** Identifies the service across renames. */
  readonly id: number;
  readonly name: string;
  /** The value of its variables. */
  readonly value: number;
}

export interface Service extends Values {
  readonly features: readonly Feature[];
}

/** What distinguishes a project from all others on the machine. */
export interface Identity {
  readonly name: string;
  readonly firstPort: number;
  /** The external network of the projects of its scenario. */
  readonly network: string;
}

type Keys = Readonly<Record<string, unknown>>;

interface Context extends Values {
  readonly project: Identity;
  readonly previous: { readonly name: string; readonly features: readonly string[] } | undefined;
}

function dependency({ previous }: Context, restart: boolean): Keys {
  const condition = previous?.features.includes("healthcheck") ? "service_healthy" : "service_started";
  return previous === undefined ? {} : { depends_on: { [previous.name]: { condition, restart } } };
}

/** The keys that each feature adds to a service. Without ports, two of the restart policies would make it a task. */
const KEYS = {
  environment: ({ value }) => ({ environment: [`X_PLAIN=${value} $$(HOME) $$$$`] }),
  dotenv: ({ id }) => ({ environment: [`X_PASSWORD=\${WORD_${id}}`] }),
  envFile: ({ id }) => ({ env_file: [`${id}.env`] }),
  volume: ({ id }) => ({ volumes: [`own${id}:/data/own`] }),
  shared: () => ({ volumes: ["shared:/data/shared"] }),
  anonymous: () => ({ volumes: ["/data/anonymous"] }),
  imageVolume: () => ({ image: IMAGES.withVolume }),
  bind: () => ({ volumes: ["./bind:/data/bind"] }),
  folder: () => ({ volumes: ["./site:/mounted/site:ro"] }),
  file: () => ({ volumes: ["./app.conf:/mounted/app.conf:ro"] }),
  secret: () => ({ secrets: ["key"] }),
  tmpfs: () => ({ tmpfs: ["/scratch:mode=1777"] }),
  always: () => ({ restart: "unless-stopped" }),
  onFailure: () => ({ restart: "on-failure", expose: [8080] }),
  never: () => ({ restart: "no", expose: [8080] }),
  healthcheck: () => ({ healthcheck: { test: ["CMD", "probe", "check"], interval: "4s", retries: 1 } }),
  stopSignal: () => ({ stop_signal: "SIGUSR2" }),
  shortGrace: () => ({ stop_grace_period: "3s", environment: ["X_LINGER=9"] }),
  port: ({ id, project }) => ({ ports: [`${project.firstPort + id}:8080`] }),
  loopback: ({ id, project }) => ({ ports: [`127.0.0.1:${project.firstPort + id}:8080`] }),
  gateway: () => ({ extra_hosts: [`${GATEWAY}:host-gateway`] }),
  memory: ({ id }) => ({ volumes: [`memory${id}:/memory`] }),
  hook: () => ({
    post_start: [
      { command: "probe hook first", user: "root", working_dir: "/bin", environment: ["X_HOOK=own"] },
      { command: "probe hook second" },
    ],
  }),
  fqdn: ({ id }) => ({ hostname: `host${id}.shop.test` }),
  domain: ({ id }) => ({ hostname: `host${id}`, domainname: "shop.test" }),
  replicas: () => ({ scale: 2 }),
  user: () => ({ user: "1000:1001", working_dir: "/tmp" }),
  readOnly: () => ({ read_only: true }),
  hostname: ({ id }) => ({ hostname: `host${id}` }),
  containerName: ({ id, project }) => ({ container_name: `${project.name}-named${id}` }),
  alias: ({ id }) => ({ networks: { default: { aliases: [`alias${id}`] } } }),
  back: () => ({ networks: { back: {} } }),
  internal: () => ({ networks: { inner: {} } }),
  joined: () => ({ networks: { joint: {} } }),
  depends: (context) => dependency(context, false),
  restartsWith: (context) => dependency(context, true),
  watch: () => ({ develop: { watch: [{ action: "sync", path: "src", target: "/app", ignore: ["**/*.log"] }] } }),
} satisfies Record<string, (context: Context) => Keys>;

export type Feature = keyof typeof KEYS;
export const FEATURES = Object.keys(KEYS) as Feature[];

export const has = (service: Service | undefined, ...features: Feature[]): boolean =>
  features.some((one) => service?.features.includes(one));

/** Whether Docker can run only one container of the service. */
export const isSingleton = (service: Service): boolean => has(service, "port", "loopback", "containerName");

const EXCLUSIVE: readonly (readonly Feature[])[] = [
  ["always", "onFailure", "never"],
  ["depends", "restartsWith"],
  ["watch", "readOnly"],
  // Docker syncs as root, and deletes as the container's user.
  ["watch", "user"],
  ["replicas", "port", "loopback"],
  ["replicas", "memory"],
  ["hostname", "fqdn", "domain"],
  ["hook", "readOnly"],
  // A service on an internal network reaches the published ports of its peers here, and no gateway under Docker.
  ["gateway", "internal"],
  ["replicas", "containerName"],
];

export const isValid = (service: Service): boolean =>
  EXCLUSIVE.every((group) => group.filter((one) => has(service, one)).length < 2);

/** Returns the host names by which other services may reach a service. */
export function namesOf(service: Service, project: Identity): string[] {
  const { id, name } = service;
  const others = { alias: `alias${id}`, containerName: `${project.name}-named${id}`, hostname: `host${id}` };
  return [
    name,
    ...Object.entries(others).flatMap(([feature, other]) => (has(service, feature as Feature) ? other : [])),
  ];
}

function definitionOf(context: Context & Service): Keys {
  const keys: Record<string, unknown> = { image: IMAGES.plain, command: ["probe", "serve", context.name] };
  for (const [key, value] of context.features.toSorted().flatMap((one) => Object.entries(KEYS[one](context)))) {
    const old = keys[key];
    keys[key] = Array.isArray(old)
      ? old.concat(value)
      : typeof old === "object"
        ? Object.assign({}, old, value)
        : value;
  }
  return keys;
}

/** Returns the content of each file by its path. `content` is the version of the mounted files. */
export function filesOf(project: Identity, services: readonly Service[], content: number): Record<string, string> {
  const file = {
    services: Object.fromEntries(
      services.map((one, i) => [one.name, definitionOf({ ...one, project, previous: services[i - 1] })]),
    ),
    volumes: Object.fromEntries(
      services.flatMap((one) => [
        ...(has(one, "volume") ? [[`own${one.id}`, {}]] : []),
        ...(has(one, "memory") ? [[`memory${one.id}`, { driver_opts: { type: "tmpfs", device: "tmpfs" } }]] : []),
        ...(has(one, "shared") ? [["shared", {}]] : []),
      ]),
    ),
    networks: { back: {}, inner: { internal: true }, joint: { name: project.network, external: true } },
    secrets: { key: { file: "key.txt" } },
  };
  return {
    "compose.yaml": stringify(file),
    ".env": services.map(({ id, value }) => `WORD_${id}=word${value}\n`).join(""),
    ...Object.fromEntries(services.map(({ id, value }) => [`${id}.env`, `X_FILE="line ${value}" # comment\n`])),
    ...Object.fromEntries(["app.conf", "site/index.html", "key.txt"].map((path) => [path, `${content}\n`])),
  };
}
