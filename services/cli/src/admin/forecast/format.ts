import type { Forecast } from "@trireme/controller";
import { schedulingCause } from "@trireme/diagnosis";
import { formatTable } from "../../shared/table.ts";

export function formatForecast({
  moves,
  volumes,
  unavailable,
  blocked,
  failures,
  warnings,
  seconds,
}: Forecast): string {
  const pending = moves.flatMap((one) =>
    one.pending === undefined ? [] : [`${serviceOf(one.workload)} (${one.namespace}): ${schedulingCause(one.pending)}`],
  );
  const availability = unavailable.length === 0 ? " No service would lose ready pods." : "";
  return [
    table(
      "Pods",
      ["PROJECT", "SERVICE", "POD", "FROM", "TO", "READY AFTER"],
      moves.map((one) => [
        one.namespace,
        serviceOf(one.workload),
        one.pod ?? "<new>",
        one.from ?? "-",
        one.to ?? (one.pending === undefined ? "<not replaced>" : "<pending>"),
        one.readyAfterSeconds === undefined ? "-" : duration(one.readyAfterSeconds),
      ]),
    ),
    table(
      "Volumes",
      ["PROJECT", "VOLUME", "FROM", "TO"],
      volumes.map((one) => [one.namespace, one.claim, one.from, one.to]),
    ),
    table(
      "Availability",
      ["PROJECT", "SERVICE", "FEWEST READY", "DEGRADED FOR", "NONE READY FOR"],
      unavailable.map((one) => [
        one.namespace,
        serviceOf(one.workload),
        `${one.lowestReady}/${one.ready}`,
        duration(one.degradedSeconds),
        one.lowestReady > 0 ? "-" : duration(one.downSeconds),
      ]),
    ),
    table(
      "Disruption budgets",
      ["PROJECT", "POD", "BLOCKED FOR", "REASON"],
      blocked.map((one) => [one.namespace, one.pod, duration(one.seconds), one.reason]),
    ),
    section("Pending", [...new Set(pending)]),
    section("Warnings", warnings),
    section("Failures", failures),
    moves.length === 0 ? "No pod would move." : `The cluster would settle in about ${duration(seconds)}.`,
    `${availability}\n`,
  ].join("");
}

/** Returns the name in a reference such as `deployment/web`. */
const serviceOf = (workload: string): string => workload.slice(workload.indexOf("/") + 1);

function table(title: string, header: readonly string[], rows: readonly (readonly string[])[]): string {
  const text = formatTable([header, ...rows]);
  return rows.length === 0 ? "" : section(title, text.trimEnd().split("\n"));
}

function section(title: string, lines: readonly string[]): string {
  return lines.length === 0 ? "" : `${title}:\n${lines.map((line) => `  ${line}\n`).join("")}\n`;
}

function duration(seconds: number | null): string {
  if (seconds === null) return "<indefinite>";
  return seconds < 120 ? `${seconds}s` : `${Math.round(seconds / 60)}m`;
}

/** Returns the workloads that lose all their ready pods, and whose new pods get no node. */
export function stoppedServices({ moves, unavailable }: Forecast): string[] {
  return unavailable.flatMap(({ downSeconds, namespace, workload }) => {
    const isPending = moves.some((one) => one.pending && one.namespace === namespace && one.workload === workload);
    return downSeconds === null && isPending ? `${serviceOf(workload)} of ${namespace}` : [];
  });
}
