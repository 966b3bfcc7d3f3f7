import { randomBytes } from "node:crypto";
import {
  NAMESPACES,
  NOTIFICATIONCHANNELS,
  type NotificationChannel,
  SECRETS,
  type Secret,
  channelState,
  humanAge,
} from "@trireme/api";
import { errorFrom, hasCode, ignoring, sleep } from "@trireme/base";
import {
  CLUSTER_CHANNELS,
  type ChannelStore,
  UndeliveredError,
  addChannel,
  isHeartbeat,
  muteChannel,
  parseDestination,
  testChannel,
} from "@trireme/contracts";
import { Command } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { parseDuration } from "../../shared/access/duration.ts";
import { plainLine } from "../../shared/colour.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { formatRows, printLine, printNote } from "../../kubectl/objects/output.ts";
import { namedNamespace } from "../../kubectl/objects/scope.ts";
import { promptHidden, readInput } from "../../shared/stdin.ts";
import { withClient } from "../options/access-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

interface NotifyOptions extends ScopeOptions {
  readonly name?: string;
  readonly fromFile?: string;
  readonly for: string;
  readonly off?: boolean;
}

const HELP = `
Without -n, a channel covers the whole cluster, or the project of a user with only one.

URLs:
  mail        smtp://USER:PASSWORD@HOST:587?to=ops@example.com    or smtps://
  Slack       https://hooks.slack.com/services/...                or slack+https:// for compatible hooks
  Discord     https://discord.com/api/webhooks/...
  ntfy        https://ntfy.sh/TOPIC                               or ntfy+https:// for your own server
  Telegram    https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT
  heartbeat   https://hc-ping.com/...                             or heartbeat+https://; requested each minute
  webhook     any other https:// or http:// URL                   signed JSON`;

export function notifyCommand(): Command {
  const subcommand = (name: string, work: (scope: Channels, argument?: string) => Promise<void>) =>
    new Command(name).action(function (this: Command) {
      const options = this.opts<NotifyOptions>();
      return withClient(options, (access) => work(channelsOf(access, options), this.args[0]));
    });
  const subcommands = [
    subcommand("add", add)
      .description("add a channel, if its test message is delivered")
      .argument("[url]", "the destination (default: from a prompt or from stdin, which keeps it out of the history)")
      .option("--from-file <file>", "read the URL from this file")
      .option("--name <name>", "name of the channel (default: its kind, such as mail)")
      .addHelpText("after", HELP),
    subcommand("list", list).alias("ls").description("list the channels, and whether their messages are delivered"),
    subcommand("test", test).description("send a test message").argument("[name]", "a channel (default: all)"),
    subcommand("mute", mute)
      .description("send nothing for a while; problems that still last are sent afterwards")
      .argument("[name]", "a channel (default: all)")
      .option("--for <duration>", "how long, such as 30m or 2d", "1h")
      .option("--off", "end the muting"),
    subcommand("remove", remove)
      .alias("rm")
      .description("remove a channel and its URL")
      .argument("<name>", "as listed by `notify list`"),
  ];
  const command = new Command("notify")
    .description("get a message by mail, chat or webhook when something breaks")
    .addHelpText("after", HELP);
  for (const one of subcommands) command.addCommand(withScope(one));
  return command;
}

/** The channels of the cluster or of one project. */
interface Channels {
  readonly access: Access;
  readonly options: NotifyOptions;
  readonly store: ChannelStore;
  /** "the cluster" or "project NAME". */
  readonly owner: string;
}

function channelsOf(access: Access, options: NotifyOptions): Channels {
  const namespace = namedNamespace(access, options) ?? CLUSTER_CHANNELS;
  const channels = access.client.resource<NotificationChannel>(NOTIFICATIONCHANNELS, namespace);
  const secrets = access.client.resource<Secret>(SECRETS, namespace);
  const owner = namespace === CLUSTER_CHANNELS ? "the cluster" : `project ${namespace}`;
  return { access, options, owner, store: { namespace, channels, secrets, randomBytes, sleep } };
}

async function readUrl(argument: string | undefined, { fromFile }: NotifyOptions): Promise<string> {
  if (argument !== undefined && fromFile !== undefined) throw cliError("usage", "give either a URL or --from-file");
  if (argument !== undefined && argument !== "-") return argument;
  if (fromFile !== undefined) return readInput(fromFile).toString();
  return process.stdin.isTTY ? promptHidden("URL: ") : Buffer.concat(await process.stdin.toArray()).toString();
}

async function add({ access, options, owner, store }: Channels, argument?: string): Promise<void> {
  const url = await readUrl(argument, options);
  try {
    parseDestination(url);
  } catch (thrown) {
    throw cliError("usage", errorFrom(thrown).message, { fix: "`tri notify add --help` shows the forms" });
  }
  await access.client.resource(NAMESPACES).get(store.namespace);
  const { channel, signingKey } = await addChannel(store, url, options.name).catch((thrown: unknown) => {
    if (!hasCode(thrown, "AlreadyExists")) throw new CliError([undelivered(thrown)], { outcome: "nothing was added" });
    throw cliError("conflict", `${owner} already has a channel ${options.name ?? parseDestination(url).kind}`, {
      fix: "give this one another name with --name, or remove the other",
    });
  });
  const result = isHeartbeat(channel) ? "it is requested each minute" : "its test message was delivered";
  printLine(
    plainLine(`channel ${channel.metadata.name} added for ${owner}: ${channel.status?.destination}; ${result}`),
  );
  if (signingKey !== undefined) printLine(`Its requests are signed (Standard Webhooks) with the key ${signingKey}`);
}

/** Describes the failure of a test. Rethrows other errors. */
function undelivered(thrown: unknown, place?: string): Problem {
  if (!(thrown instanceof UndeliveredError)) throw thrown;
  const { code, message } = thrown;
  return { id: "not-delivered", message, place, fix: code === "Timeout" ? "see `tri status`" : undefined };
}

/** Returns the named channel, or all. Throws if there is none. */
async function select({ access, owner, store }: Channels, name?: string): Promise<NotificationChannel[]> {
  const { items } = await access.client.resource<NotificationChannel>(NOTIFICATIONCHANNELS, store.namespace).list();
  const found = items.filter(({ metadata }) => name === undefined || metadata.name === name);
  if (found.length > 0) return found;
  // A URL in place of the name is not repeated.
  const what = name === undefined ? "channels" : /^[\w-]+$/.test(name) ? `channel ${name}` : "channel of this name";
  throw cliError("not-found", `${owner} has no ${what}`, { fix: "see `tri notify list`; -p selects a project" });
}

async function list({ access, options, owner, store }: Channels): Promise<void> {
  const isAll = options.namespace === undefined && store.namespace === CLUSTER_CHANNELS;
  const channels = access.client.resource<NotificationChannel>(
    NOTIFICATIONCHANNELS,
    isAll ? undefined : store.namespace,
  );
  const now = Date.now();
  const rows = (await channels.list()).items.map((channel) => {
    const { metadata, spec, status } = channel;
    const sent = status?.lastSentTime && !isHeartbeat(channel) ? `${humanAge(status.lastSentTime, now)} ago` : "-";
    const scope = spec.allNamespaces ? "(cluster)" : (metadata.namespace ?? "");
    return [metadata.name, scope, status?.destination ?? "-", sent, channelState(channel, now)].map(plainLine);
  });
  if (rows.length === 0) return printNote(`There are no channels for ${owner}; \`tri notify add URL\` adds one.`);
  process.stdout.write(formatRows([["NAME", "PROJECT", "DESTINATION", "LAST MESSAGE", "STATE"], ...rows]));
}

async function test(channels: Channels, name?: string): Promise<void> {
  const results = (await select(channels, name)).map(({ metadata }) =>
    testChannel(channels.store, metadata.name).then(
      ({ status }) => printLine(plainLine(`channel ${metadata.name}: delivered (${status?.destination})`)),
      (thrown: unknown) => undelivered(thrown, `channel ${metadata.name}`),
    ),
  );
  const problems = (await Promise.all(results)).flatMap((problem) => problem ?? []);
  if (problems.length > 0) throw new CliError(problems);
}

async function mute(channels: Channels, name?: string): Promise<void> {
  const { options, store } = channels;
  const until = options.off ? undefined : Date.now() + parseDuration(options.for);
  const found = (await select(channels, name)).filter((one) => !isHeartbeat(one));
  if (found.length === 0) {
    throw cliError("usage", "a heartbeat cannot be muted", { fix: "pause the check at the service that receives it" });
  }
  for (const { metadata } of found) {
    await muteChannel(store, metadata.name, until);
    printLine(`channel ${metadata.name} ${options.off ? "is no longer muted" : `is muted for ${options.for}`}`);
  }
}

async function remove(channels: Channels, name = ""): Promise<void> {
  await select(channels, name);
  await ignoring("NotFound", channels.store.channels.delete(name));
  printLine(`channel ${name} removed from ${channels.owner}`);
}
