/** The file for a bug report. It has only the facts that are selected here, and no object or log. Pure. */
import { VERSION } from "@trireme/base";
import { type CheckResult, formatResult, hasFailure } from "../../shared/doctor/result.ts";
import { EXIT, type ExitCode } from "../../shared/errors/exit-codes.ts";
import { formatTable } from "../../shared/table.ts";
import type { Cluster } from "./cluster.ts";

const SETTINGS = ["network.encryption", "network.virtual-ip", "services.load-balancer", "backup.peers"] as const;
const REMOVED = "[removed]";

/** Returns a line that counts the results. */
export function summaryOf(results: readonly CheckResult[]): string {
  const count = (level: CheckResult["level"]): number => results.filter((one) => one.level === level).length;
  return `${count("ok")} ok, ${count("fail")} failed, ${count("warn")} with a warning, ${count("skip")} not checked`;
}

/** Returns 0 only if each check that was not waived has run, and none has failed. */
export function exitCodeOf(results: readonly CheckResult[]): ExitCode {
  if (hasFailure(results)) return EXIT.failed;
  return results.some(({ isWaived, level }) => level === "skip" && !isWaived) ? EXIT.incomplete : EXIT.ok;
}

/** `secrets` are the values that the error of a program might quote. */
export function formatReport(
  cluster: Pick<Cluster, "machines" | "settings"> | undefined,
  results: readonly CheckResult[],
  secrets: readonly string[],
  time: Date,
): string {
  const rows = cluster?.machines.map(({ address, name, node, publicAddress, role }) => {
    const { architecture, containerRuntimeVersion, kernelVersion, kubeletVersion, osImage } =
      node?.status?.nodeInfo ?? {};
    const system = [osImage, kernelVersion, architecture, containerRuntimeVersion, kubeletVersion];
    return [name, role, address, publicAddress, system.filter(Boolean).join(", ")];
  });
  const sections = [
    `tri cluster verify, ${time.toISOString()}\ntri ${VERSION}, Node ${process.version}, ${process.platform} ${process.arch}\n`,
    rows && formatTable([["NAME", "ROLE", "ADDRESS", "PUBLIC ADDRESS", "SYSTEM"], ...rows]),
    cluster && SETTINGS.map((key) => `${key}=${cluster.settings[key]}\n`).join(""),
    results.map(formatResult).join(""),
    `${summaryOf(results)}\n`,
  ];
  return withoutSecrets(sections.filter(Boolean).join("\n"), secrets);
}

/** Also removes the credentials and the queries of URLs: a proxy has a password, and a registry signs its links. */
function withoutSecrets(text: string, secrets: readonly string[]): string {
  return secrets
    .filter((secret) => secret !== "")
    .reduce((rest, secret) => rest.replaceAll(secret, REMOVED), text)
    .replaceAll(/(:\/\/)[^\s/]+@/g, `$1${REMOVED}@`)
    .replaceAll(/(:\/\/[^\s?"]+\?)[^\s"]+/g, `$1${REMOVED}`);
}
