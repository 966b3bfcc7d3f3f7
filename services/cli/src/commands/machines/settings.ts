import { CONFIGMAPS, type ConfigMap, closest } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { CLUSTER_SETTINGS, SETTINGS_CONFIGMAP, describeSetting } from "@trireme/contracts";
import { Command } from "commander";
import { plainLine } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { formatTable } from "../../shared/table.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";

type Key = keyof typeof CLUSTER_SETTINGS;
const KEYS = Object.keys(CLUSTER_SETTINGS) as Key[];
/** Columns of a value in the list. Some values are files. */
const VALUE_WIDTH = 60;

const HELP = `
Examples:
  tri cluster set                       list all settings
  tri cluster set logs.keep-days        explain one, and print its value
  tri cluster set logs.keep-days=14     change it
  tri cluster set logs.keep-days=       return to its default
  tri cluster set audit.policy="$(cat policy.yaml)"`;

export function setCommand(): Command {
  const command = new Command("set")
    .description("list or change the settings of the cluster")
    .argument("[settings...]", "KEY=VALUE; all are changed together, or none")
    .addHelpText("after", HELP);
  return withAccess(command).action((words: string[], options: AccessOptions) => {
    const asked = words.length === 1 && !words[0]!.includes("=") ? keyOf(words[0]!) : undefined;
    const changes = asked === undefined ? words.map(parseSetting) : [];
    return withClient(options, async ({ client }) => {
      const maps = client.resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace);
      const patch = { type: "merge", body: { data: Object.fromEntries(changes) } } as const;
      const { name } = SETTINGS_CONFIGMAP;
      const { data } = await (changes.length > 0 ? maps.patch(name, patch) : maps.get(name));
      if (asked !== undefined) {
        const { help, fallback } = describeSetting(asked);
        return printLine(`${help}\n${asked}=${ownValue(data, asked) ?? fallback}`);
      }
      const keys = changes.length > 0 ? changes.map(([key]) => key) : KEYS.toSorted();
      process.stdout.write(formatTable(keys.map((key) => [key, shown(key, ownValue(data, key))])));
    });
  });
}

function shown(key: Key, value: string | undefined): string {
  const text = plainLine(value ?? describeSetting(key).fallback);
  const short = text.length > VALUE_WIDTH ? `${text.slice(0, VALUE_WIDTH - 3)}...` : text;
  return value === undefined ? `${short} (default)` : short;
}

/** Parses `KEY=VALUE`. The value of `KEY=` is null, which a merge patch deletes. Throws if either part is invalid. */
function parseSetting(word: string): [Key, string | null] {
  const [name = "", value] = word.split(/=(.*)/s);
  const key = keyOf(name);
  const { format, parse } = CLUSTER_SETTINGS[key];
  if (value === undefined) throw cliError("usage", `${key} has no value`, { fix: `write ${key}=VALUE` });
  if (value === "" || parse(value) !== undefined) return [key, value || null];
  throw cliError("usage", `${key} must be ${format}`, { fix: `\`tri cluster set ${key}\` explains the setting` });
}

function keyOf(name: string): Key {
  const key = KEYS.find((one) => one === name);
  if (key !== undefined) return key;
  const similar = closest(name, KEYS) ?? KEYS.filter((one) => name !== "" && one.includes(name)).join(" or ");
  const fix = similar === "" ? "`tri cluster set` lists the settings" : `did you mean ${similar}?`;
  throw cliError("usage", `there is no setting "${name}"`, { fix });
}
