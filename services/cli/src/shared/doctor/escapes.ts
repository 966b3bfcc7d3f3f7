/** Known security holes: ways from a pod or an image to its node in containerd and runc, and holes of Node. Pure. */
import type { Node } from "@trireme/api";
import { RUNTIME_RELEASES } from "@trireme/contracts";
import { type CheckResult, warn } from "./result.ts";

interface Escape {
  readonly program: string;
  readonly ids: readonly string[];
  /** The first affected version, unless all supported ones are affected. */
  readonly since?: string;
  /** The first fixed version of each branch, ascending. Later branches have the fix. */
  readonly fixed: readonly string[];
  /** The first of Debian's packages of an affected version that has the fix. */
  readonly backports?: readonly string[];
}

/** When the table was last compared with the projects' advisories and Debian's changelogs. */
const TABLE_DATE = "2027-01-01";

/**
 * CVE-2026-53488 of containerd is omitted, because nodes disable the plugin that it needs. So are CVE-2026-53493 and
 * CVE-2026-53495: they only exhaust containerd, and Debian's builds of 2.1.9 print the same version with their fixes.
 */
const ESCAPES: readonly Escape[] = [
  { program: "runc", ids: ["CVE-2024-21626"], fixed: ["1.1.12"], backports: ["1.1.5+ds1-1+deb12u1"] },
  {
    program: "runc",
    ids: ["CVE-2025-31133", "CVE-2025-52565"],
    fixed: ["1.2.8", "1.3.3"],
    backports: ["1.1.15+ds1-2+deb13u1"],
  },
  { program: "runc", ids: ["CVE-2025-52881"], fixed: ["1.2.8", "1.3.3"] },
  { program: "runc", ids: ["CVE-2026-41579"], fixed: ["1.3.6", "1.4.3"] },
  { program: "containerd", ids: ["CVE-2025-47290"], since: "2.1.0", fixed: ["2.1.1"] },
  // The advisory names no fix for 2.1, but 2.1.9 rejects such a user ID.
  { program: "containerd", ids: ["CVE-2026-46680"], fixed: ["1.7.32", "2.0.9", "2.1.9", "2.2.4", "2.3.1"] },
  { program: "containerd", ids: ["CVE-2026-47262"], fixed: ["1.7.33", "2.0.10", "2.1.9", "2.2.5", "2.3.2"] },
  {
    program: "containerd",
    ids: ["CVE-2026-50195", "CVE-2026-53489", "CVE-2026-53492"],
    since: "2.1.0",
    fixed: ["2.1.9", "2.2.5", "2.3.2"],
  },
  // Each security release of Node fixes many holes. A row names the one that matters most to a cluster.
  { program: "node", ids: ["CVE-2026-126051"], fixed: ["24.22.3", "26.13.1"] },
  { program: "node", ids: ["CVE-2026-143942"], fixed: ["24.24.0", "26.15.0"] },
];

const isBefore = (a: string, b: string): boolean => a.localeCompare(b, "en", { numeric: true }) < 0;

/** Returns the prefix that the versions of a branch share. A branch of Node is a major version. */
function branchOf(program: string, version: string): string {
  return version.replace(program === "node" ? /\d+\.\d+$/ : /\d+$/, "");
}

/** Returns the next version with the fix, or undefined if the release is not affected. */
function fixFor(release: string, { program, since = "0", fixed, backports = [] }: Escape): string | undefined {
  const version = /^\d+\.\d+\.\d+/.exec(release)?.[0];
  if (version === undefined || isBefore(version, since)) return undefined;
  const includes = (fix: string): boolean => release.startsWith(branchOf(program, fix)) && !isBefore(release, fix);
  return [...fixed, ...backports].some(includes) ? undefined : fixed.find((fix) => isBefore(version, fix));
}

/** Returns a warning if a release of a program has known escapes. `nodes` are those that have reported it. */
export function checkEscapes(program: string, release = "", nodes: readonly string[] = []): CheckResult[] {
  const open = ESCAPES.filter((one) => one.program === program && fixFor(release, one) !== undefined);
  if (open.length === 0) return [];
  const place = nodes.length === 0 ? "" : ` on ${nodes.length > 3 ? `${nodes.length} nodes` : nodes.join(", ")}`;
  const ids = open.flatMap((one) => one.ids).join(", ");
  const message = `${program} ${release}${place} has known security holes (${ids}; as of ${TABLE_DATE})`;
  const remedy = `install ${program} ${fixFor(release, open.at(-1)!)} or newer and restart Trireme`;
  return [warn(program, message, remedy)];
}

/** Checks the releases that the agents found at their start. */
export function checkNodeEscapes(nodes: readonly Node[]): CheckResult[] {
  const reports = nodes.flatMap(({ metadata: { annotations, name } }) =>
    (annotations?.[RUNTIME_RELEASES]?.split(",", 3) ?? []).map((text) => ({ name, text })),
  );
  return [...Map.groupBy(reports, ({ text }) => text)].flatMap(([text, same]) => {
    const [program = "", release] = text.split("=");
    return checkEscapes(
      program,
      release,
      same.map(({ name }) => name),
    );
  });
}
