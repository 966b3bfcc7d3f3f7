import { DATA_DIR } from "@trireme/machine";
import { type Command, InvalidArgumentError, Option } from "commander";
import { defaultDataDir } from "../../shared/service-settings.ts";

export interface ClusterOption {
  readonly cluster: string;
}

/** Adds the `--cluster` option, which selects a local cluster by name. */
export function withCluster(command: Command): Command {
  return command.option("--cluster <name>", "name of the local cluster", process.env.TRIREME_CLUSTER ?? "local");
}

export { DATA_DIR };

export interface DataDirOption {
  readonly dataDir: string;
  /** Whether the command line or the environment sets the directory. */
  readonly isDataDirSet?: boolean | undefined;
}

/** Whether the caller has named a data directory other than the standard one. That of the service is only a default. */
export function hasCustomDataDir({ dataDir, isDataDirSet }: DataDirOption): boolean {
  return dataDir !== DATA_DIR && (isDataDirSet === true || dataDir !== defaultDataDir());
}

export function dataDirOption(): Option {
  return new Option("--data-dir <dir>", "the machine's data directory")
    .env("TRIREME_DATA_DIR")
    .default(defaultDataDir())
    .implies({ isDataDirSet: true });
}

/** Returns an option parser that accepts integers greater than or equal to `min`. */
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
