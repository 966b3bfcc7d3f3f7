import { closest } from "@trireme/api";
import { Command, Help } from "commander";
import { painter } from "../shared/colour.ts";
import { CATALOGUE, type ErrorId } from "../shared/errors/catalogue.ts";
import { EXIT, EXIT_MEANINGS } from "../shared/errors/exit-codes.ts";
import { cliError } from "../shared/errors/problem.ts";
import { formatTable } from "../shared/table.ts";

const WIDTH = 80;

export function explainCommand(): Command {
  return new Command("explain")
    .description("explain an error, or list all errors")
    .argument("[id]", "the id in the first line of an error, such as port-in-use")
    .action((id: string | undefined) => {
      const rows = Object.entries(CATALOGUE).map(([name, { title }]) => [name, title]);
      process.stdout.write(id === undefined ? formatTable([["ID", "ERROR"], ...rows]) : explain(findId(id)));
    });
}

function findId(text: string): ErrorId {
  const id = text.toLowerCase().replace(/^error\[(.*)\]:?$/, "$1");
  if (Object.hasOwn(CATALOGUE, id)) return id as ErrorId;
  const similar = closest(id, Object.keys(CATALOGUE));
  const list = "`tri explain` lists all ids; `kubectl explain` describes kinds and fields";
  throw cliError("usage", `no error has the id "${text}"`, {
    fix: similar === undefined ? list : `did you mean ${similar}?`,
  });
}

function explain(id: ErrorId): string {
  const { title, details, fix, exit = EXIT.failed } = CATALOGUE[id];
  const paragraphs = [details, `Fix: ${fix}.`, `Exit code: ${exit} (${EXIT_MEANINGS[exit]}).`];
  const heading = painter(process.stdout)("bold", `${id}: ${title}`);
  return `${[heading, ...paragraphs.map((text) => new Help().boxWrap(text, WIDTH))].join("\n\n")}\n`;
}
