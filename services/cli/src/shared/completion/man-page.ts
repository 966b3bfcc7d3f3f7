import type { Command } from "commander";

/** Fits a terminal of 100 columns after the indentation of a man page. */
const WIDTH = 92;
/** Commands that a release does not have or show. */
const OMITTED = /^(?:test|bench|dev|__.*)$/;

/** Renders tri(1) from the help texts of all commands. `fullHelp` is the text of `tri help --all`. */
export function renderManPage(program: Command, fullHelp: string, version: string): string {
  const overview = fullHelp.replace(/^Develop Trireme:\n(?:.+\n)+\n/m, "");
  const sections = [
    `.TH TRI 1 "" "Trireme ${version}" "User Commands"`,
    ".SH NAME\ntri \\- run and use Trireme, a container orchestrator with the Kubernetes API",
    `.SH DESCRIPTION\n${verbatim(overview)}`,
    ".SH COMMANDS",
    ...program.commands.filter((command) => !OMITTED.test(command.name())).flatMap((one) => sectionsOf(one, "tri")),
  ];
  return `${sections.join("\n")}\n`;
}

function sectionsOf(command: Command, parent: string): string[] {
  const path = `${parent} ${command.name()}`;
  return [`.SS "${path}"\n${verbatim(helpOf(command))}`, ...command.commands.flatMap((one) => sectionsOf(one, path))];
}

function helpOf(command: Command): string {
  let text = "";
  command.configureOutput({ writeOut: (part) => (text += part), getOutHelpWidth: () => WIDTH }).outputHelp();
  return text;
}

/** Escapes text for roff, and keeps its line breaks. */
function verbatim(text: string): string {
  const escaped = text
    .trim()
    .replaceAll(/(?<![./])\.\/tri\b/g, "tri")
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replaceAll(/^[.']/gm, "\\&$&");
  return `.nf\n${escaped}\n.fi`;
}
