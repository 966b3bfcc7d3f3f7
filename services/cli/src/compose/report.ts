import { createHash } from "node:crypto";
import { type Conversion, type ReportEntry, canonicalReport } from "@trireme/compose";
import { type Paint, painter, printable } from "../colour.ts";
import { CliError, formatPlace } from "../errors/problem.ts";
import { progressMode } from "../progress.ts";
import { type ComposeOptions, shownPlace } from "./read.ts";

/** Returns a digest of the keys that are adapted or ignored. Their places do not count. */
export function reportDigest(conversion: Conversion): string {
  return createHash("sha256").update(canonicalReport(conversion)).digest("hex").slice(0, 16);
}

/** Prints the report if it differs from the one with the digest `previous`, or on request. Otherwise prints its warnings. */
export function printReportIfNew(conversion: Conversion, previous: string | undefined, options: ComposeOptions): void {
  const ignored = conversion.report.filter(({ outcome }) => outcome === "ignored").length;
  const isWanted = options.report || (options.strict && ignored > 0) || progressMode() === "json";
  if (isWanted || reportDigest(conversion) !== previous) return printReport(conversion, options);
  const paint = painter(process.stderr);
  for (const text of conversion.warnings) process.stderr.write(`${warningLine(text, paint)}\n`);
  if (ignored === 0) return;
  process.stderr.write(`  ${ignored} ${ignored === 1 ? "key is" : "keys are"} still ignored; --report shows why\n`);
}

/** Prints the result for each key on stderr. With `--strict`, throws if a key was ignored. */
export function printReport(conversion: Conversion, { strict }: ComposeOptions): void {
  const { report, warnings } = conversion;
  const events = [
    ...report.map((entry) => ({ type: "key", ...entry })),
    ...warnings.map((message) => ({ type: "warning", message })),
  ];
  const lines =
    progressMode() === "json"
      ? events.map((event) => JSON.stringify(event))
      : reportLines(conversion, painter(process.stderr));
  process.stderr.write(`${lines.join("\n")}\n`);

  const ignored = report.filter(({ outcome }) => outcome === "ignored");
  if (!strict || ignored.length === 0) return;
  throw new CliError(
    ignored.map(({ key, place, reason, section }) => ({
      id: "compose-strict",
      message: `${section && `${section}.`}${key} would be ignored: ${reason}`,
      place: shownPlace(place),
    })),
  );
}

function reportLines({ name, report, services, warnings }: Conversion, paint: Paint): string[] {
  const lines = [paint("bold", `project ${name}`)];
  for (const [section, entries] of Map.groupBy(report, (entry) => entry.section)) {
    const service = services.find(({ key }) => section === `services.${key}`);
    const result = service
      ? ` -> ${service.kind} ${service.name}`
      : section.startsWith("services.")
        ? " -> no workload"
        : "";
    if (section !== "") lines.push(paint("bold", section) + result);
    const { honoured = [], adapted = [], ignored = [] } = Object.groupBy(entries, ({ outcome }) => outcome);
    const textOf = ({ key, reason }: ReportEntry): string => printable(`${key}: ${reason}`);
    if (honoured.length > 0)
      lines.push(
        `  ${paint("green", "honoured")}  ${printable([...new Set(honoured.map(({ key }) => key))].join(", "))}`,
      );
    for (const entry of adapted) lines.push(`  ${paint("cyan", "adapted")}   ${textOf(entry)}`);
    for (const entry of ignored)
      lines.push(
        `  ${paint("yellow", "ignored")}   ${textOf(entry)} (${printable(formatPlace(shownPlace(entry.place)))})`,
      );
  }
  return [...lines, ...warnings.map((text) => warningLine(text, paint))];
}

const warningLine = (text: string, paint: Paint): string => `${paint("yellow", "warning")}: ${printable(text)}`;
