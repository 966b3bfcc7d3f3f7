/** Draws pairs of versions of a project. Pure: a seed gives the same pair in the simulation and on a real cluster. */
import { type Prng, createPrng } from "@trireme/base";
import { pick } from "../scenario.ts";
import { type Flaw, type Role, type Service, type Version, addressesOf } from "./versions.ts";

/** The name of a project, and the first of the {@link MAX_ADDRESSES} ports that it may publish. */
export interface Place {
  readonly project: string;
  readonly firstPort: number;
}

export const MAX_ADDRESSES = 20;

export interface Pair {
  readonly first: Version;
  readonly second: Version;
  /** The second version without its flaw. */
  readonly corrected: Version;
  readonly edits: readonly string[];
  /** Whether the second version is released with `--no-rollback`. */
  readonly keepsFailure: boolean;
  /** How long the first version runs at least. It varies the time of the edit within the minute of a schedule. */
  readonly idleMs: number;
}

/** The random choices of one pair. It uses no name, host or port twice. */
class Draw {
  readonly prng: Prng;
  private readonly place: Place;
  private serial = 0;
  private addresses = 0;

  constructor(seed: number, place: Place) {
    this.prng = createPrng(seed);
    this.place = place;
  }

  oneOf<T>(...choices: readonly T[]): T {
    return pick(this.prng, choices);
  }

  other<T>(present: T, choices: readonly T[]): T {
    return this.oneOf(...choices.filter((one) => one !== present));
  }

  chance(probability: number): boolean {
    return this.prng.next() < probability;
  }

  name(stem: string): string {
    return `${stem}${++this.serial}`;
  }

  host(): string {
    return `${this.name("www")}.${this.place.project}.test`;
  }

  published(): number {
    return this.place.firstPort + (this.addresses++ % MAX_ADDRESSES);
  }

  range(): NonNullable<Service["autoscale"]> {
    const min = this.prng.int(1, 3);
    return { min, max: min + this.prng.int(1, 2) };
  }
}

const RESTARTS: Readonly<Record<Role, readonly (string | undefined)[]>> = {
  server: [undefined, "no", "always", "unless-stopped", "on-failure"],
  worker: [undefined, "always", "unless-stopped", "on-failure"],
  task: [undefined, "no"],
  job: [undefined, "no", "unless-stopped", "on-failure"],
};

const FLAWS: Readonly<Record<Role, readonly Flaw[]>> = {
  server: ["missing", "exits", "hangs", "errors"],
  worker: ["missing", "exits"],
  task: ["missing", "exits"],
  job: ["exits", "hangs"],
};

const SCHEDULES = ["* * * * *", "* * * * *", "*/2 * * * *", "0 0 29 2 *"] as const;

function newService(draw: Draw, role: Role): Service {
  const service: Service = { role, tag: 1, version: 1, restart: draw.oneOf(...RESTARTS[role]) };
  if (role === "job") service.schedule = draw.oneOf(...SCHEDULES);
  if (role !== "server") return service;
  const entrance = draw.oneOf("host", "port", "both");
  if (entrance !== "port") service.host = draw.host();
  if (entrance !== "host") service.published = draw.published();
  if (draw.chance(0.2)) service.autoscale = draw.range();
  else service.replicas = draw.oneOf(undefined, undefined, 2, 3);
  if (draw.chance(0.25)) service.volume = draw.name("data");
  return { ...service, port: 8080, bootSeconds: draw.oneOf(0, 1, 3) };
}

interface Target {
  readonly draw: Draw;
  readonly version: Version;
  readonly name: string;
}

/** A kind of edit. It changes one of the services to which it `applies`. */
interface Edit {
  readonly applies: (service: Service, version: Version) => boolean;
  readonly change: (service: Service, target: Target) => void;
}

const always = (): boolean => true;
const isServer = ({ role }: Service): boolean => role === "server";
const keepsRunning = ({ role }: Service): boolean => role === "server" || role === "worker";

/** Adds a service, or removes one. A project keeps one server. */
function addsOrRemoves(role: Role): Edit {
  return {
    applies: always,
    change(_, { draw, version }) {
      const present = Object.keys(version).filter((name) => version[name]!.role === role);
      if (present.length > Number(role === "server")) delete version[draw.oneOf(...present)];
      else version[draw.name(role)] = newService(draw, role);
    },
  };
}

const EDITS: Readonly<Record<string, Edit>> = {
  image: {
    applies: always,
    change(service, { draw }) {
      service.tag = draw.other(service.tag, [1, 2]);
    },
  },
  variable: {
    applies: always,
    change(service) {
      service.version += 1;
    },
  },
  "container port": {
    applies: isServer,
    change(service) {
      service.port! += 1;
    },
  },
  "published port": {
    applies: isServer,
    change(service, { draw }) {
      service.published = service.published && service.host && draw.chance(0.5) ? undefined : draw.published();
    },
  },
  host: {
    applies: isServer,
    change(service, { draw }) {
      service.host = service.published && service.host && draw.chance(0.5) ? undefined : draw.host();
    },
  },
  "service of a host": {
    applies: ({ host }) => host !== undefined,
    change(service, { draw, version }) {
      version[draw.name("server")] = { ...newService(draw, "server"), host: service.host };
      service.host = undefined;
    },
  },
  name: {
    applies: always,
    change(service, { draw, name, version }) {
      delete version[name];
      version[draw.name(service.role)] = service;
    },
  },
  replicas: {
    applies: (service) => keepsRunning(service) && service.autoscale === undefined,
    change(service, { draw }) {
      service.replicas = draw.other(service.replicas ?? 1, [1, 2, 3]);
    },
  },
  autoscale: {
    applies: isServer,
    change(service, { draw }) {
      service.replicas = service.autoscale && draw.oneOf(1, 2, 3);
      service.autoscale = service.autoscale ? undefined : draw.range();
    },
  },
  "range of autoscale": {
    applies: ({ autoscale }) => autoscale !== undefined,
    change(service, { draw }) {
      service.autoscale = draw.range();
    },
  },
  schedule: {
    applies: ({ role }) => role === "job",
    change(service, { draw }) {
      service.schedule = draw.other(service.schedule!, SCHEDULES);
    },
  },
  volume: {
    applies: isServer,
    change(service, { name }) {
      service.volume = service.volume === undefined ? `${name}-data` : undefined;
    },
  },
  "order of updates": {
    applies: isServer,
    change(service, { draw }) {
      service.order = draw.other(service.order, [undefined, "start-first", "stop-first"]);
    },
  },
  "restart policy": {
    applies: always,
    change(service, { draw }) {
      service.restart = draw.other(service.restart, RESTARTS[service.role]);
    },
  },
  "restart of a worker on failure": {
    applies: ({ restart, role }) => role === "worker" && restart !== "on-failure",
    change(service) {
      service.restart = "on-failure";
    },
  },
  server: addsOrRemoves("server"),
  worker: addsOrRemoves("worker"),
  task: addsOrRemoves("task"),
  job: addsOrRemoves("job"),
};

const targetsOf = (edit: string, version: Version): string[] =>
  Object.keys(version).filter((name) => EDITS[edit]!.applies(version[name]!, version));

/** Returns a version to which an edit applies. */
function firstVersion(draw: Draw, edit: string): Version {
  const version: Version = { [draw.name("server")]: newService(draw, "server") };
  for (const role of ["server", "worker", "task", "job"] as const) {
    if (draw.chance(0.25)) version[draw.name(role)] = newService(draw, role);
  }
  return targetsOf(edit, version).length > 0 ? version : firstVersion(draw, edit);
}

function withFlaw(draw: Draw, first: Version, corrected: Version): Version {
  const name = draw.oneOf(...Object.keys(corrected));
  const service = corrected[name]!;
  // Errors are a flaw only in comparison with a version that has responded, and silence only at a site.
  const before = addressesOf(first);
  const wasServed = [...addressesOf(corrected)].some(([address, owner]) => owner === name && before.has(address));
  const hasNoSite = isServer(service) && (service.host ?? service.published) === undefined;
  const isFlaw = (one: Flaw): boolean => (one === "errors" ? wasServed : one !== "hangs" || !hasNoSite);
  const flaw = draw.oneOf(...FLAWS[service.role].filter(isFlaw));
  return { ...corrected, [name]: { ...service, flaw } };
}

/** Beyond the seeds that campaigns draw. */
const REDRAW_STEP = 1_000_000;

/** Whether a version has a volume that another one lacks. */
function hasOtherVolume(version: Version, other: Version): boolean {
  const known = new Set(Object.values(other).map(({ volume }) => volume));
  return Object.values(version).some(({ volume }) => volume !== undefined && !known.has(volume));
}

/** Returns a pair with one to three edits. Consecutive seeds begin with each kind of edit in turn. */
export function drawPair(seed: number, place: Place): Pair {
  const draw = new Draw(seed, place);
  const kinds = Object.keys(EDITS);
  const edits = [kinds[seed % kinds.length]!];
  const first = firstVersion(draw, edits[0]!);
  const corrected = structuredClone(first);
  for (let more = draw.oneOf(0, 0, 1, 2); ; more--) {
    const name = draw.oneOf(...targetsOf(edits.at(-1)!, corrected));
    EDITS[edits.at(-1)!]!.change(corrected[name]!, { draw, version: corrected, name });
    if (more === 0) break;
    edits.push(draw.oneOf(...kinds.filter((one) => !edits.includes(one) && targetsOf(one, corrected).length > 0)));
  }
  // `tri up` refuses that, since it looks like a rename that leaves the data behind.
  if (hasOtherVolume(first, corrected) && hasOtherVolume(corrected, first))
    return drawPair(seed + kinds.length * REDRAW_STEP, place);
  const second = draw.chance(0.45) ? withFlaw(draw, first, corrected) : corrected;
  return { first, second, corrected, edits, keepsFailure: draw.chance(0.25), idleMs: draw.prng.int(0, 10_000) };
}
