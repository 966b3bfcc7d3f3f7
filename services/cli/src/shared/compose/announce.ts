import type { Conversion, HostAccess } from "@trireme/compose";
import { painter, printable } from "../colour.ts";
import { progressMode } from "../progress.ts";

/** Prints on stderr what a project takes from outside its folder and its containers, if anything. */
export function announceAccess({ access, name }: Conversion): void {
  if (access.length === 0) return;
  const heading = painter(process.stderr)("yellow", `project ${name} reaches outside its folder and its containers:`);
  const lines =
    progressMode() === "json"
      ? access.map((one) => JSON.stringify({ type: "access", ...one }))
      : [heading, ...accessLines(access), ""];
  process.stderr.write(`${lines.join("\n")}\n`);
}

/** Returns one line for each entry. A line break in a value must not forge another. */
export function accessLines(access: readonly HostAccess[]): string[] {
  return access.map(({ action, subject }) => `  ${printable(`${subject} ${action}`).replaceAll(/[\n\t]/g, " ")}`);
}
