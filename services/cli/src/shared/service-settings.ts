/** The settings that `--install` writes for the systemd units. Only root can read them. */
import { accessSync, constants, existsSync, readFileSync } from "node:fs";
import { parseEnv } from "node:util";
import { DATA_DIR } from "@trireme/machine";

export const CONFIG_DIR = "/etc/trireme";

export type Environment = Readonly<Record<string, string | undefined>>;

export const environmentPath = (command: string): string => `${CONFIG_DIR}/${command}.env`;

/** Reads the environment file of `tri server` or `tri agent`; undefined if there is no such service. */
export function readServiceEnvironment(command: string): Environment | undefined {
  const path = environmentPath(command);
  return existsSync(path) ? parseEnv(readFileSync(path, "utf8")) : undefined;
}

/** Returns the environment of the machine's service. It is empty without a service, or without the right to read it. */
export function installedEnvironment(): Environment {
  if (areSettingsDenied()) return {};
  return readServiceEnvironment("server") ?? readServiceEnvironment("agent") ?? {};
}

let dataDir: string | undefined;

/** Returns the data directory of the machine's service, or else the standard one. */
export function defaultDataDir(): string {
  return (dataDir ??= installedEnvironment()["TRIREME_DATA_DIR"] ?? DATA_DIR);
}

/** Whether this user may not read a data directory, or the settings that name the default one. It then appears empty. */
export function isDataDirDenied(dir: string): boolean {
  return isDenied(`${dir}/host.json`) || (dir === DATA_DIR && areSettingsDenied());
}

function areSettingsDenied(): boolean {
  return ["server", "agent"].map(environmentPath).some(isDenied);
}

function isDenied(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return false;
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code === "EACCES";
  }
}
