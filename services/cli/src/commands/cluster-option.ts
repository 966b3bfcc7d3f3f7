import { type Command, InvalidArgumentError } from "commander";

export interface ClusterOption {
  readonly cluster: string;
}

/** Adds the option for the name of a local cluster. */
export function withCluster(command: Command): Command {
  return command.option("--cluster <name>", "name of the local cluster", process.env.TRIREME_CLUSTER ?? "local");
}

/** Returns a parser of whole numbers of at least `min`. */
export function count(min: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min) throw new InvalidArgumentError(`must be an integer of at least ${min}`);
    return value;
  };
}

/** Collects the values of a repeatable option. */
export function collect(value: string, previous: readonly string[] = []): string[] {
  return [...previous, value];
}
