/** Resource limits of a container's processes (`man 2 setrlimit`), for which Kubernetes has no field. */

/** Infinity stands for unlimited. */
export interface Ulimit {
  readonly name: string;
  readonly soft: number;
  readonly hard: number;
}

/** In the order of the kernel's numbers, which is also that of `/proc/self/limits`. */
export const ULIMIT_NAMES: readonly string[] =
  "cpu fsize data stack core rss nproc nofile memlock as locks sigpending msgqueue nice rtprio rttime".split(" ");

/** The hard limits that systemd gives a service. The others are unlimited, or depend on the machine's memory. */
const USUAL_HARD: Readonly<Record<string, number>> = {
  nofile: 524_288,
  memlock: 8 * 1024 * 1024,
  msgqueue: 819_200,
  nice: 0,
  rtprio: 0,
};

/** Returns whether a limit is host access. A node never raises its own hard limit for any other. */
export const raisesHardLimit = ({ hard, name }: Ulimit): boolean => hard > (USUAL_HARD[name] ?? Infinity);

/** Parses the annotation. Skips malformed items; of several with the same name, the last applies. */
export function parseUlimits(text: string | undefined): Ulimit[] {
  const limits = (text?.split(",") ?? []).flatMap((item): [string, Ulimit][] => {
    const [, name = "", ...values] = /^([a-z]+)=(-1|\d{1,15}):(-1|\d{1,15})$/.exec(item) ?? [];
    const [soft = 0, hard = 0] = values.map((value) => (value === "-1" ? Infinity : Number(value)));
    return ULIMIT_NAMES.includes(name) && soft <= hard ? [[name, { name, soft, hard }]] : [];
  });
  return [...new Map(limits).values()];
}

export function formatUlimits(limits: readonly Ulimit[]): string {
  return limits.map(({ hard, name, soft }) => `${name}=${soft}:${hard}`.replaceAll("Infinity", "-1")).join(",");
}
