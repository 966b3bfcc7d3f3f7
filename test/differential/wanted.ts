/** Compares observations, and accepts the differences that docs/compose.md lists. Pure. */
import type { DIFFERENCES } from "../../libs/compose/src/convert/differences.ts";
import { type Service, has } from "./project.ts";
import { type State, type Step, deployedAs, selectionOf, serviceOf } from "./scenario.ts";

/** Observed values by `SERVICE ASPECT`. The values of replicas are sorted and joined. */
export type Facts = Readonly<Record<string, string>>;

export interface Mismatch {
  readonly service: string;
  readonly aspect: string;
  readonly docker: string | undefined;
  readonly trireme: string | undefined;
}

interface Rule {
  /** Whether the two sides would differ from this step on. Such a step is not generated. */
  readonly excludes?: (state: State, step: Step) => boolean;
  /** Whether a mismatch after a step is this difference. */
  readonly explains?: (mismatch: Mismatch, state: State, step: Step) => boolean;
  /** Whether an error of Trireme is this difference. */
  readonly refuses?: (error: string, state: State, step: Step) => boolean;
}

const running = (state: State, step: Step) => deployedAs(state, serviceOf(state, step));
const named = ({ deployed }: State, { service }: Mismatch) => deployed.find(({ name }) => name === service);
const order = (services: readonly Service[]): string =>
  services.map((one) => [one.name, has(one, "depends"), has(one, "restartsWith"), has(one, "healthcheck")]).join();

const RULES: Readonly<Record<keyof typeof DIFFERENCES, Rule>> = {
  files: { explains: ({ aspect, trireme }) => aspect === "kept-files" && trireme?.includes("yes") === false },
  signals: {
    excludes: (state, step) =>
      step.do === "crash" && step.code > 127 && !has(running(state, step), "always", "onFailure"),
  },
  tasks: {
    excludes: (state, step) =>
      step.do === "crash" &&
      step.code === 0 &&
      !has(running(state, step), "always", "onFailure", "never", "port", "healthcheck"),
  },
  deployed: {
    excludes(state, step) {
      if (["stop", "start", "restart"].includes(step.do)) return order(state.file) !== order(state.deployed);
      const selected = selectionOf(state, step);
      const updated = step.do === "scale" ? selected : step.do === "run" ? selected.slice(0, -1) : [];
      return updated.some((one) => (deployedAs(state, one) ?? one) !== one);
    },
  },
  // Not observed: every generated version works, and only the responses of settled services are compared.
  releases: {},
  addresses: {},
  loopback: {},
  owner: { explains: ({ aspect, trireme }) => aspect.startsWith("owner:") && trireme?.includes("1000") === true },
  configuration: {
    explains(mismatch, state, step) {
      if (state.content === 0) return false;
      return (
        mismatch.aspect === "started" && step.do === "up" && has(named(state, mismatch), "file", "folder", "secret")
      );
    },
  },
  writers: {
    refuses: (error, state, step) =>
      step.do === "scale" &&
      step.replicas > 1 &&
      has(running(state, step), "volume", "shared", "bind", "anonymous", "imageVolume") &&
      /writers: many|anonymous/.test(error),
  },
  data: { refuses: (error, _, step) => step.do === "run" && error.includes("--switch-volumes") },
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
