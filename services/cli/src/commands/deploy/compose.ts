import type { KubeObject } from "@trireme/api";
import { CONVERTED } from "@trireme/contracts";
import { Command, Option } from "commander";
import { announceAccess } from "../../shared/compose/announce.ts";
import { formatManifests } from "../../shared/compose/manifests.ts";
import { type ComposeOptions, convertProject, readProject, withComposeOptions } from "../../shared/compose/read.ts";
import { printReport } from "../../shared/compose/report.ts";
import { collect } from "../options/cluster-option.ts";

interface ConvertOptions extends ComposeOptions {
  readonly file?: readonly string[];
  readonly output: "yaml" | "json";
}

export function composeCommand(): Command {
  const convert = new Command("convert")
    .description("print a compose project as manifests for any Kubernetes cluster, and a report of its keys on stderr")
    .argument("[file...]", "the same as -f")
    .option("-f, --file <file>", "compose file or its folder, - for stdin; repeatable (default: compose.yaml)", collect)
    .addOption(new Option("-o, --output <format>", "output format").choices(["yaml", "json"]).default("yaml"));
  withComposeOptions(convert).action((files: string[], options: ConvertOptions) => {
    const project = readProject([...(options.file ?? []), ...files], options);
    const conversion = convertProject(project, { target: "kubernetes" });
    announceAccess(conversion);
    printReport(conversion, options);
    process.stdout.write(formatManifests(conversion.objects.map(marked), options.output));
  });
  return new Command("compose")
    .description("convert a compose project; `tri compose up` and the like are the commands of the same name")
    .addCommand(convert);
}

function marked(object: KubeObject): KubeObject {
  const annotations = { ...object.metadata.annotations, [CONVERTED]: "true" };
  return { ...object, metadata: { ...object.metadata, annotations } };
}
