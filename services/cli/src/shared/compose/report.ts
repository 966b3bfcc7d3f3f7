import { type Conversion, type ReportEntry, remarksOf } from "@trireme/compose";
import { type Paint, painter, plainLine, printable } from "../colour.ts";
import { CliError, formatPlace } from "../errors/problem.ts";
import { isVerbose, progressMode } from "../progress.ts";
import { type ComposeOptions, shownPlace } from "./read.ts";

/** Prints the remarks on a file if its report is new, and its warnings in any case. Prints the whole report on request. */
export function printReportIfNew(conversion: Conversion, isNew: boolean, options: ComposeOptions): void {
  const ignored = conversion.report.filter(({ outcome }) => outcome === "ignored").length;
  if (options.report || isVerbose() || (options.strict && ignored > 0) || progressMode() === "json")
    return printReport(conversion, options);
  const paint = painter(process.stderr);
  const reminder = `  ${ignored} ${ignored === 1 ? "key is" : "keys are"} still ignored; --verbose shows why`;
  const remarks = isNew ? remarkLines(conversion, paint) : ignored > 0 ? [reminder] : [];
  for (const line of [...remarks, ...conversion.warnings.map((text) => warningLine(text, paint))])
    process.stderr.write(`${line}\n`);
}

export function remarkLines(conversion: Pick<Conversion, "report">, paint: Paint): string[] {
  return remarksOf(conversion).map(({ outcome, place, text: remark }) => {
    const text = plainLine(remark);
    if (outcome === "adapted") return `${paint("cyan", "note")}: ${text}`;
    return `${paint("yellow", "ignored")}: ${text} (${printable(formatPlace(shownPlace(place)))})`;
  });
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
