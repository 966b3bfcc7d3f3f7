/** Sequences of steps, and a model that is just exact enough to decide which step is possible next. Pure. */
import { type Feature, type Service, has, isSingleton, isValid } from "./project.ts";

export type Action =
  | { readonly do: "up" | "down" | "stop" | "start" | "restart"; readonly flags?: readonly string[] }
  | { readonly do: "run" | "exec"; readonly flags: readonly string[]; readonly code: number }
  /** Each further crash follows as soon as the service runs again. */
  | { readonly do: "crash"; readonly code: number; readonly times?: number }
  /** The healthcheck fails for three intervals, and then passes again. */
  | { readonly do: "sicken" }
  /** Applies to all projects. It is the last step, since services without a restart policy differ afterwards. */
  | { readonly do: "reboot" }
  | { readonly do: "scale"; readonly replicas: number }
  /** Adds or removes a feature. Without one, changes the variables. */
  | { readonly do: "edit"; readonly feature?: Feature }
  | { readonly do: "edit-mounted" | "rename" | "logs" }
  /** Each change is a line for the shell. */
  | { readonly do: "watch"; readonly changes: readonly string[] };

/** Without a service, a step applies to the whole project. */
export type Step = Action & { readonly project: number; readonly service?: number };

export interface Scenario {
  readonly projects: readonly (readonly Service[])[];
  readonly steps: readonly Step[];
}

export interface Deployed extends Service {
  /** The files from which it was created. */
  readonly from: Pick<State, "content" | "file">;
  /** The number of replicas, if `scale` has set it. */
  readonly scaled?: number;
}

export interface State {
  /** The services of the compose file. */
  readonly file: readonly Service[];
  /** The services that have containers, as they were defined at their creation. */
  readonly deployed: readonly Deployed[];
  /** The version of the mounted files. */
  readonly content: number;
}

export const initialState = (file: readonly Service[]): State => ({ file, deployed: [], content: 0 });

export const serviceOf = ({ file }: State, step: Step) => file.find(({ id }) => id === step.service);

export const deployedAs = ({ deployed }: State, service: Service | undefined) =>
  deployed.find(({ name }) => name === service?.name);

export const orphansOf = ({ deployed, file }: State): Deployed[] =>
  deployed.filter(({ name }) => !file.some((one) => one.name === name));

export const hasFlag = (step: Step, flag: string): boolean => "flags" in step && step.flags.includes(flag);

/** Returns the services that a step names, after their dependencies. */
export function selectionOf({ file }: State, step: Step): readonly Service[] {
  const last = file.findIndex(({ id }) => id === step.service);
  if (last < 0) return file;
  let first = last;
  while (first > 0 && has(file[first], "depends", "restartsWith") && !hasFlag(step, "--no-deps")) first--;
  return file.slice(first, last + 1);
}

/** Returns the state after a step, or undefined if the step is pointless or would fail halfway under Docker. */
export function advance(state: State, step: Step): State | undefined {
  const service = serviceOf(state, step);
  if (step.service !== undefined && service === undefined) return undefined;
  const orphans = hasFlag(step, "--remove-orphans") ? [] : orphansOf(state);
  const edit = (change: Partial<Service>): State | undefined => {
    const file = state.file.map((one) => (one === service ? { ...one, ...change } : one));
    return file.every(isValid) ? { ...state, file } : undefined;
  };
  const create = (services: readonly Service[]): State | undefined => {
    const current = state.file.flatMap((one) =>
      services.includes(one) ? { ...one, from: state } : (deployedAs(state, one) ?? []),
    );
    // docker compose creates containers while it removes the orphans.
    const collides = orphans.some(isSingleton) || orphansOf(state).some((one) => has(one, "containerName"));
    return collides ? undefined : { ...state, deployed: [...orphans, ...current] };
  };
  const exists = selectionOf(state, step).every((one) => deployedAs(state, one));
  switch (step.do) {
    case "edit": {
      const { features, value } = service!;
      if (step.feature === undefined) return edit({ value: value + 1 });
      return edit({
        features: has(service, step.feature)
          ? features.filter((one) => one !== step.feature)
          : [...features, step.feature],
      });
    }
    case "rename":
      return edit({ name: `${service!.name}x` });
    case "edit-mounted":
      if (!state.file.some((one) => has(one, "file", "folder", "secret"))) return undefined;
      return { ...state, content: state.content + 1 };
    case "up":
      return create(selectionOf(state, step));
    case "run":
      // docker compose fails if the container exits before its hook has run.
      if (has(service, "hook")) return undefined;
      return create(selectionOf(state, step).filter((one) => one !== service && !deployedAs(state, one)));
    case "sicken":
      return has(deployedAs(state, service), "healthcheck") ? state : undefined;
    case "reboot":
      return state;
    case "down":
      return { ...state, deployed: orphans };
    case "scale": {
      if (!exists || (step.replicas > 1 && isSingleton(service!))) return undefined;
      const old = deployedAs(state, service);
      return {
        ...state,
        deployed: state.deployed.map((one) => (one === old ? { ...one, scaled: step.replicas } : one)),
      };
    }
    default:
      if (step.do === "start" && selectionOf(state, step).some((one) => deployedAs(state, one)?.scaled === 0))
        return undefined;
      if (step.do === "watch" && !(has(service, "watch") && has(deployedAs(state, service), "watch"))) return undefined;
      return exists ? state : undefined;
  }
}

/** Returns the arguments of docker compose for a step that is one command. `label` is unique in the scenario. */
export function commandOf(state: State, step: Step, label: string): string[] | undefined {
  const names = state.file.flatMap(({ id, name }) => (id === step.service ? name : []));
  switch (step.do) {
    case "up":
    case "down":
    case "stop":
    case "start":
    case "restart":
      return [step.do, ...(step.flags ?? []), ...names];
    case "run":
    case "exec": {
      const flags = [...(step.do === "run" ? ["--rm"] : []), "-T", ...step.flags];
      return [step.do, ...flags, ...names, "probe", "once", label, String(step.code)];
    }
    case "scale":
      return ["scale", `${names[0]}=${step.replicas}`];
    case "logs":
      return ["logs", "--no-log-prefix", "--tail=1", ...names];
    default:
      return undefined;
  }
}
