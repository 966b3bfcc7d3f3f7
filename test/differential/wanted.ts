/** Compares observations, and accepts the differences that docs/reference/compose.md lists. Pure. */
import { isDeepStrictEqual } from "node:util";
import type { DIFFERENCES } from "../../libs/compose/src/convert/differences.ts";
import { type Service, has } from "./project.ts";
import {
  type Deployed,
  type State,
  type Step,
  advance,
  deployedAs,
  hasFlag,
  orphansOf,
  selectionOf,
  serviceOf,
} from "./scenario.ts";

/** Observed values by `SERVICE ASPECT`. The values of replicas are sorted and joined. */
export type Facts = Readonly<Record<string, string>>;

export interface Mismatch {
  readonly service: string;
  readonly aspect: string;
  readonly docker: string | undefined;
  readonly trireme: string | undefined;
}

/** Each function receives the state before the step. */
interface Rule {
  /** Whether the two sides would differ from this step on. Such a step is not generated. */
  readonly excludes?: (state: State, step: Step) => boolean;
  /** Whether a mismatch after a step is this difference. */
  readonly explains?: (mismatch: Mismatch, state: State, step: Step) => boolean;
  /** Whether an error of Trireme is this difference. */
  readonly refuses?: (error: string, state: State, step: Step) => boolean;
}

const VOLUMES = ["volume", "shared", "bind", "anonymous", "imageVolume"] as const;

const running = (state: State, step: Step) => deployedAs(state, serviceOf(state, step));
const named = ({ deployed }: State, { service }: Mismatch) => deployed.find(({ name }) => name === service);
const order = (services: readonly Service[]): string =>
  services.map((one) => [one.name, has(one, "depends"), has(one, "restartsWith"), has(one, "healthcheck")]).join();

/** Returns the inputs of a service for whose change only one side restarts it. */
function surroundings(from: Deployed["from"], id: number): unknown[] {
  const at = from.file.findIndex((one) => one.id === id);
  const service = from.file[at];
  const previous = from.file[at - 1];
  const keys = [
    "port",
    "loopback",
    "alias",
    "back",
    "internal",
    "joined",
    "containerName",
    "watch",
    "never",
    "depends",
    "restartsWith",
  ] as const;
  return [
    keys.filter((one) => has(service, one)),
    has(service, "file", "folder", "secret") && from.content,
    has(service, "depends") && previous && order([previous]),
    has(service, "restartsWith") && previous && [previous, surroundings(from, previous.id)],
    has(service, ...VOLUMES) && from.file.map((one) => [...VOLUMES, "replicas" as const].filter((it) => has(one, it))),
  ];
}

const RULES: Readonly<Record<keyof typeof DIFFERENCES, Rule>> = {
  files: { explains: ({ aspect, trireme }) => aspect === "kept-files" && trireme?.includes("yes") === false },
  signals: {
    excludes: (state, step) =>
      step.do === "crash" && step.code > 127 && !has(running(state, step), "always", "onFailure"),
    explains({ aspect, docker = "", service, trireme = "" }, { deployed }, step) {
      if (step.do !== "reboot" || /\w/.test(docker)) return false;
      const involved = [service, ...(aspect.startsWith("reaches:") ? trireme.split(" | ") : [])];
      return deployed.some((one) => involved.includes(one.name) && !has(one, "always"));
    },
  },
  tasks: {
    excludes: (state, step) =>
      step.do === "crash" &&
      step.code === 0 &&
      !has(running(state, step), "always", "onFailure", "never", "port", "loopback", "healthcheck"),
  },
  deployed: {
    excludes(state, step) {
      if (["stop", "start", "restart"].includes(step.do)) return order(state.file) !== order(state.deployed);
      const selected = selectionOf(state, step);
      const updated = step.do === "scale" ? selected : step.do === "run" ? selected.slice(0, -1) : [];
      return updated.some((one) => {
        const old = deployedAs(state, one);
        if (old === undefined) return false;
        return !old.from.file.includes(one) || (old.scaled !== undefined && one.id !== step.service);
      });
    },
  },
  // Not observed: every generated version works, and only the responses of settled services are compared.
  releases: {},
  // No generated project defines the network that another one joins.
  networks: { explains: ({ aspect, docker }) => aspect.startsWith("reaches:public:") && !/\w/.test(docker ?? "") },
  addresses: {
    explains: ({ aspect, docker, service }, { deployed, file }) =>
      aspect.startsWith("reaches:alias") &&
      !/\w/.test(docker ?? "") &&
      [...deployed, ...file].some(
        (one) => one.name === service && has(one, "back", "internal", "joined") && !has(one, "alias"),
      ),
  },
  copies: {
    // A restart that finds an edit is a release of the file.
    excludes: ({ content, deployed, file }, step) =>
      step.do === "restart" &&
      deployed.some((one) => has(one, "secret") && (one.from.content !== content || one.from.file !== file)),
    explains(mismatch, state, step) {
      const next = advance(state, step) ?? state;
      return mismatch.aspect === "secret" && named(next, mismatch)?.from.content !== next.content;
    },
  },
  owner: { explains: ({ aspect, trireme }) => aspect.startsWith("owner:") && trireme?.includes("1000") === true },
  updates: {
    explains(mismatch, state, step) {
      const old = named(state, mismatch);
      // Until a container restarts, its /etc/hosts keeps an alias that has left the file.
      if (mismatch.aspect === `reaches:alias${old?.id}` && mismatch.trireme?.split(" | ").includes(mismatch.service))
        return !has(
          state.file.find(({ name }) => name === mismatch.service),
          "alias",
        );
      if (mismatch.aspect !== "started" || step.do !== "up" || old === undefined) return false;
      return !isDeepStrictEqual(surroundings(old.from, old.id), surroundings(state, old.id));
    },
  },
  writers: {
    excludes: (state, step) =>
      ["up", "run"].includes(step.do) &&
      !hasFlag(step, "--remove-orphans") &&
      orphansOf(state).some((one) => has(one, "volume", "shared", "bind")),
    refuses: (error, state, step) =>
      step.do === "scale" &&
      step.replicas > 1 &&
      has(running(state, step), ...VOLUMES) &&
      /writers: many|anonymous/.test(error),
  },
  data: {
    explains(mismatch, state, step) {
      const old = named(state, mismatch);
      if (old === undefined || !["/data/anonymous", "/data/image"].includes(mismatch.aspect)) return false;
      const next = state.file.find(({ id }) => id === old.id);
      const isChanged = (["anonymous", "imageVolume", "replicas"] as const).some(
        (one) => has(old, one) !== has(next, one),
      );
      return step.do === "scale" || (step.do === "up" && (isChanged || old.scaled !== undefined));
    },
    refuses: (error, _, step) => step.do === "run" && error.includes("--switch-volumes"),
  },
};

const rules = Object.values(RULES);

export const isExcluded = (state: State, step: Step): boolean => rules.some((one) => one.excludes?.(state, step));

export const isWantedRefusal = (error: string, state: State, step: Step): boolean =>
  rules.some((one) => one.refuses?.(error, state, step));

/** Returns the mismatches that no wanted difference explains. */
export function compare(docker: Facts, trireme: Facts, state: State, step: Step): Mismatch[] {
  return Object.keys({ ...docker, ...trireme })
    .filter((key) => docker[key] !== trireme[key])
    .map((key) => {
      const [service = "", aspect = ""] = key.split(" ");
      return { service, aspect, docker: docker[key], trireme: trireme[key] };
    })
    .filter((mismatch) => !rules.some((one) => one.explains?.(mismatch, state, step)));
}
