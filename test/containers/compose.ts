import { parse } from "yaml";

/** One machine of a compose file, with the settings that `docker compose` would use. */
export interface Machine {
  readonly name: string;
  readonly role: "server" | "node";
  readonly image: string;
  readonly hostname: string;
  readonly address: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly capAdd: readonly string[];
  readonly capDrop: readonly string[];
  readonly securityOpt: readonly string[];
  readonly cgroup: "private" | "host" | undefined;
  readonly restart: string;
  readonly stopGraceSeconds: number;
  /** Mount options by container path. */
  readonly tmpfs: Readonly<Record<string, string>>;
  /** Volume names by container path. */
  readonly volumes: Readonly<Record<string, string>>;
  /** Machines that must be healthy before this one starts. */
  readonly after: readonly string[];
}

/** A compose file with machines in one network. */
export interface Compose {
  readonly network: { readonly name: string; readonly subnet: string };
  readonly machines: readonly Machine[];
}

/** Supported compose keys. Any other key is an error, since ignoring it would mean testing a different setup. */
const KEYS = {
  file: ["services", "networks", "volumes"],
  service: [
    "image",
    "hostname",
    "environment",
    "cap_add",
    "cap_drop",
    "security_opt",
    "cgroup",
    "restart",
    "stop_grace_period",
    "tmpfs",
    "volumes",
    "networks",
    "depends_on",
  ],
  network: ["ipam"],
} as const;

type Tree = Readonly<Record<string, unknown>>;

/** Parses a compose file, substituting `${NAME:-default}` from `env`. Throws on unsupported content. */
export function readCompose(text: string, env: Readonly<Record<string, string>>): Compose {
  const filled = text
    .split("\n")
    .map((line) => (line.trimStart().startsWith("#") ? line : fill(line, env)))
    .join("\n");
  const file = parse(filled, { merge: true }) as Tree;
  checkKeys("the file", Object.fromEntries(Object.entries(file).filter(([key]) => !key.startsWith("x-"))), KEYS.file);
  const networks = Object.entries(file.networks as Readonly<Record<string, Tree>>);
  const [name, network] = networks[0] ?? [];
  if (networks.length !== 1 || name === undefined || network === undefined)
    throw new Error("the file needs exactly one network");
  checkKeys(`network ${name}`, network, KEYS.network);
  const subnet = (network.ipam as { config: readonly { subnet: string }[] }).config[0]!.subnet;
  const volumes = new Set(Object.keys(file.volumes as Tree));
  const machines = Object.entries(file.services as Readonly<Record<string, Tree>>).map(([service, tree]) =>
    machineOf(service, tree, name, volumes),
  );
  return { network: { name, subnet }, machines };
}

function fill(line: string, env: Readonly<Record<string, string>>): string {
  return line.replaceAll(
    /\$\{([A-Z0-9_]+):-([^}]*)\}/g,
    (_, name: string, otherwise: string) => env[name] || otherwise,
  );
}

function machineOf(name: string, tree: Tree, network: string, volumes: ReadonlySet<string>): Machine {
  checkKeys(`service ${name}`, tree, KEYS.service);
  const list = (key: string): readonly string[] => (tree[key] ?? []) as readonly string[];
  const pairs = (key: string): [string, string][] =>
    list(key).map((text) => [text.slice(0, text.indexOf(":")), text.slice(text.indexOf(":") + 1)]);
  const attached = tree.networks as Readonly<Record<string, { readonly ipv4_address: string }>>;
  const address = attached[network]?.ipv4_address;
  if (address === undefined || Object.keys(attached).length !== 1) {
    throw new Error(`service ${name} needs one address, in network ${network}`);
  }
  for (const [volume] of pairs("volumes")) if (!volumes.has(volume)) throw new Error(`no volume "${volume}" (${name})`);
  const grace = /^(\d+)s$/.exec(String(tree.stop_grace_period))?.[1];
  if (grace === undefined) throw new Error(`service ${name}: stop_grace_period in seconds, e.g. 10s`);
  return {
    name,
    role: name.startsWith("server") ? "server" : "node",
    image: String(tree.image),
    hostname: String(tree.hostname),
    address,
    // Treat a null value as the empty string.
    environment: Object.fromEntries(
      Object.entries(tree.environment as Tree).map(([key, it]) => [key, String(it ?? "")]),
    ),
    capAdd: list("cap_add"),
    capDrop: list("cap_drop"),
    securityOpt: list("security_opt"),
    cgroup: tree.cgroup as Machine["cgroup"],
    restart: String(tree.restart),
    stopGraceSeconds: Number(grace),
    tmpfs: Object.fromEntries(pairs("tmpfs")),
    volumes: Object.fromEntries(pairs("volumes").map(([volume, path]) => [path, volume])),
    after: Object.entries((tree.depends_on ?? {}) as Readonly<Record<string, { condition: string }>>).map(
      ([other, { condition }]) => {
        if (condition !== "service_healthy")
          throw new Error(`service ${name}: depends_on ${other}: unsupported condition ${condition}`);
        return other;
      },
    ),
  };
}

function checkKeys(what: string, tree: Tree, known: readonly string[]): void {
  const unknown = Object.keys(tree).filter((key) => !known.includes(key));
  if (unknown.length > 0) throw new Error(`${what}: ${unknown.join(", ")} is not supported by test/containers`);
}
