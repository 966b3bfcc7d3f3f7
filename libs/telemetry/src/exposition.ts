/** Metric type in the Prometheus text format. */
export type FamilyType = "counter" | "gauge" | "histogram" | "untyped";

/** Labels of a sample, written in this order. Undefined values are omitted. */
export type SampleLabels = Readonly<Record<string, string | undefined>>;

/**
 * Writes the Prometheus text format (version 0.0.4) at scrape time. Use it for per-object metrics, where a registry
 * would duplicate object state and need stale series removed. Write all samples of a family before the next family.
 */
export class Exposition {
  private readonly lines: string[] = [];

  /** Starts a metric family. */
  family(name: string, type: FamilyType, help: string): Family {
    let hasHeader = false;
    return {
      add: (labels, value) => {
        // Omit the header of families without samples.
        if (!hasHeader) this.lines.push(`# HELP ${name} ${escapeHelp(help)}\n# TYPE ${name} ${type}\n`);
        hasHeader = true;
        this.lines.push(`${name}${labelText(labels)} ${numberText(value)}\n`);
      },
    };
  }

  text(): string {
    return this.lines.join("");
  }
}

export interface Family {
  add(labels: SampleLabels, value: number): void;
}

function labelText(labels: SampleLabels): string {
  let text = "";
  for (const name in labels) {
    const value = labels[name];
    if (value !== undefined) text += `${text === "" ? "{" : ","}${name}="${escapeValue(value)}"`;
  }
  return text === "" ? "" : `${text}}`;
}

function numberText(value: number): string {
  if (Number.isFinite(value)) return String(value);
  return Number.isNaN(value) ? "NaN" : value > 0 ? "+Inf" : "-Inf";
}

const SPECIAL = /[\\"\n]/;

function escapeValue(value: string): string {
  if (!SPECIAL.test(value)) return value;
  return value.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}

function escapeHelp(help: string): string {
  return help.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}
