import type { ApiClient } from "@trireme/client";
import type { DrainOptions, WhatIf } from "@trireme/controller";
import { Command, Option } from "commander";
import { MANIFEST_MANAGER } from "@trireme/contracts";
import { readApiStatus } from "../../shared/access/api-status.ts";
import { formatForecast } from "../../admin/forecast/format.ts";
import { formatLosses, readLosses } from "../../admin/forecast/losses.ts";
import { runForecast } from "../../admin/forecast/run.ts";
import type { Change } from "../../kubectl/manifests/apply.ts";
import { withClient } from "../options/access-options.ts";
import { planFiles, readFiles } from "../deploy/apply.ts";
import { type FileOptions, withFileOptions } from "../options/deploy-options.ts";
import { type NodeOptions, onNodes, withDrainOptions, withNodes } from "./drain.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

interface Output {
  readonly output: string;
}

export function simulateCommand(): Command {
  const drain = withDrainOptions(subcommand("drain", "show the effects of draining nodes")).action(
    (names: string[], options: NodeOptions & DrainOptions & Output) =>
      onNodes(names, options, (client, nodes) => show(client, { type: "drain", nodes, options }, options)),
  );
  const lose = withNodes(subcommand("lose", "show the effects of a failure of nodes")).action(
    (names: string[], options: NodeOptions & Output) =>
      onNodes(names, options, (client, nodes) => show(client, { type: "lose", nodes }, options)),
  );
  const apply = withScope(withFileOptions(subcommand("apply", "show the effects of applying files"))).action(
    async (services: string[], options: FileOptions & ScopeOptions & Output) => {
      const source = readFiles({ ...options, services });
      await withClient(options, async (access) => {
        await show(access.client, whatIfApplied((await planFiles(access, source, options)).changes), options);
      });
    },
  );
  return new Command("simulate")
    .description("run a change on a copy of the cluster, and show which pods would move or be unavailable")
    .addCommand(drain)
    .addCommand(lose)
    .addCommand(apply);
}

function subcommand(name: string, description: string): Command {
  const output = new Option("-o, --output <format>", "output format").choices(["table", "json"]).default("table");
  return new Command(name).description(description).addOption(output);
}

function whatIfApplied(changes: readonly Change[]): WhatIf {
  return {
    type: "apply",
    deleted: changes.flatMap(({ result, manifest }) =>
      result === "deleted" || result === "replaced" ? [manifest.object] : [],
    ),
    applied: changes
      .filter(({ result }) => result !== "deleted" && result !== "unchanged")
      .map(({ manifest: { object, fieldManager = MANIFEST_MANAGER } }) => ({ object, fieldManager })),
  };
}

async function show(client: ApiClient, whatIf: WhatIf, { output }: Output): Promise<void> {
  const forecast = await runForecast(client, whatIf);
  const lost = whatIf.type === "lose" ? whatIf.nodes : undefined;
  const losses = lost && (await readLosses(client, (await readApiStatus(client)).servers, lost));
  const text = formatForecast(forecast).trimEnd() + formatLosses(losses, lost);
  process.stdout.write(`${output === "json" ? JSON.stringify({ ...forecast, losses }, undefined, 2) : text}\n`);
}
