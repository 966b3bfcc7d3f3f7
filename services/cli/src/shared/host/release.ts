import { existsSync, readFileSync } from "node:fs";
import { cliError } from "../errors/problem.ts";
import { repoRoot } from "./programs.ts";

/** `release.json` in the root of a release; see deploy/release. */
export interface Release {
  readonly version: string;
  readonly commit: string;
  /** Debian's name of the architecture. Absent in the npm package, which contains only the client. */
  readonly arch?: string;
}

/** The folder of the .deb. */
export const PACKAGE_ROOT = "/usr/lib/trireme";
/** The prefix under which install.sh installs an archive. */
export const ARCHIVE_PREFIX = "/usr/local";

/** The public ssh keys of which one must have signed each release that a machine installs. */
export const TRUSTED_KEYS = "/etc/trireme/release-keys.pub";

export const isUrl = (release: string): boolean => /^https?:\/\//.test(release);

/** Commands that act on the machine on which they run, each with its subcommands. */
const MACHINE_COMMAND =
  /^tri (?:local|upgrade|uninstall|server(?! remove)|agent|doctor|cluster restore|node shutdown|image load)\b/;

/** Returns the release that this program belongs to, or undefined in a checkout. */
export function installedRelease(): Release | undefined {
  const path = `${repoRoot()}/release.json`;
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Release) : undefined;
}

/** Throws if this is the client alone and the command, such as "tri local up", needs more. */
export function checkAvailable(command: string, options: Readonly<Record<string, unknown>> = {}): void {
  const release = installedRelease();
  if (release === undefined || release.arch !== undefined || !MACHINE_COMMAND.test(command)) return;
  if (command === "tri doctor" && (options["context"] ?? options["kubeconfig"]) !== undefined) return;
  const fixes: Readonly<Record<string, string>> = {
    "tri local up":
      "select an existing cluster with --context or KUBECONFIG, or install the .deb or the archive on Linux",
    "tri local down": "to remove a project, run `tri down` in its folder",
    "tri doctor": "check a cluster with `tri doctor --context NAME`, or run this command on one of its machines",
    "tri uninstall": "remove the client with `npm uninstall -g trireme`",
  };
  const fix = fixes[command];
  throw cliError("needs-linux", "the npm package contains only the client", { place: command, ...(fix && { fix }) });
}
