import type { Pin } from "@trireme/compose";
import { isBuiltInImage } from "@trireme/contracts";
import { Command } from "commander";
import { withComposeOptions } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { createProgress } from "../../shared/progress.ts";
import { readHistory } from "../../projects/project/history.ts";
import { resolveImages } from "../../projects/project/images.ts";
import { writePulled } from "../../projects/project/pins.ts";
import { withClient } from "../options/access-options.ts";
import { readFiles } from "./apply.ts";
import { collect } from "../options/cluster-option.ts";
import type { FileOptions } from "../options/deploy-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

const HELP = `
A project keeps the version that each tag had when it was first applied. This command queries the
registries for the current versions, and the next \`tri up\` rolls them out. \`tri up --pull\`
does both. Images that are built, pushed or part of Trireme have no registry, and are skipped.`;

type PullOptions = FileOptions & ScopeOptions & { readonly quiet?: boolean };

export function pullCommand(): Command {
  const command = new Command("pull")
    .description("pull the current images of a compose project, for the next apply")
    .argument("[service...]", "default: all services")
    .option("-f, --file <file>", "compose file or folder of the project; repeatable", collect)
    .option("-q, --quiet", "do not print the result for each service")
    .addHelpText("after", HELP);
  return withScope(withComposeOptions(command)).action(async (names: string[], options: PullOptions) => {
    const project = readFiles({ ...options, services: names }).convert("trireme");
    if (project === undefined) throw cliError("usage", "no compose file is given", { fix: "name one with -f" });
    const selected = project.images.filter(({ key }) => names.length === 0 || names.includes(key));
    const wanted = selected.filter(
      ({ image, pull }) => pull !== "never" && !project.builds.some((one) => one.image === image),
    );
    await withClient(options, async ({ client }) => {
      const { revisions } = await readHistory(client, project.name);
      const request = { progress: createProgress(), pull: "always", isPlan: true } as const;
      const pins = await resolveImages(client, { name: project.name, builds: [], images: wanted }, revisions, request);
      const pulled = [...pins.values()].filter(isFromRegistry);
      if (pulled.length > 0) await writePulled(client, project.name, pulled);
      for (const service of options.quiet ? [] : selected) {
        const running = revisions.at(-1)?.version.pins?.[service.service];
        printLine(`${service.key}: ${service.image} ${describe(pins.get(service), running)}`);
      }
    });
  });
}

const isFromRegistry = ({ reference }: Pin): boolean => reference.includes("@");

function describe(pin: Pin | undefined, running: Pin | undefined): string {
  if (pin === undefined || isBuiltInImage(pin.reference)) return "is not pulled from a registry";
  if (!isFromRegistry(pin)) return "was pushed, so it is not pulled; `tri image rm` makes it refer to its registry";
  if (pin.reference === running?.reference) return "is up to date";
  return `is now ${pin.reference.split("@")[1]!.slice(0, 19)}; \`tri up\` rolls it out`;
}
