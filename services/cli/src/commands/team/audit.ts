import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { AUDIT_PATH, type AuditEvent, type AuditSearchResult, IMAGES_RESOURCE } from "@trireme/contracts";
import { Command, Option } from "commander";
import { parseMoment } from "../../shared/access/duration.ts";
import { parseResponse } from "../../lab/local/api.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { findResource } from "../../kubectl/objects/resolve.ts";
import { formatTable } from "../../shared/table.ts";
import { type AccessOptions, asAdministrator, withAccess } from "../options/access-options.ts";

/** Longer than the server waits for the other servers. */
const SEARCH_WITHIN_MS = 60_000;

/** Resources of audit events that the API does not list. */
const UNLISTED: readonly string[] = [IMAGES_RESOURCE.resource, "revocations"];

const FILTERS = ["user", "verb", "namespace", "refused", "since", "until", "limit"] as const;

interface AuditOptions extends AccessOptions, Partial<Record<(typeof FILTERS)[number], string | number | boolean>> {
  readonly output?: "json";
}

/** `audit`: searches the audit logs of all servers. */
export function auditCommand(): Command {
  const command = new Command("audit")
    .description("search the audit log of all servers, oldest first")
    .argument("[resource]", "only this resource, in the plural: secrets, pods, pods/exec")
    .argument("[name]", "only objects with this name")
    .option("--user <name>", "only requests of this user, also impersonated ones")
    .option("--verb <verb>", "only this verb, such as get, create, patch or delete")
    .option("-n, --namespace <name>", "only objects in this namespace")
    .option("--refused", "only unauthenticated and forbidden requests")
    .option("--since <time>", "only events after a time, such as 2h or 2026-01-31T12:00:00Z", parseMoment)
    .option("--until <time>", "only events before a time", parseMoment)
    .option("--limit <count>", "number of events, of which the newest are printed", "100")
    .addOption(new Option("-o, --output <format>", "print each audit.k8s.io/v1 event on one line").choices(["json"]));
  return withAccess(command).action(audit);
}

async function audit(resource: string | undefined, name: string | undefined, options: AuditOptions): Promise<void> {
  const filters = [["name", name], ...FILTERS.map((key) => [key, options[key]] as const)];
  const query = new URLSearchParams();
  for (const [key, value] of filters) if (value !== undefined) query.set(String(key), String(value));
  const { events, truncated, problems } = await asAdministrator(options, async ({ client }) => {
    if (resource !== undefined) query.set("resource", await pluralOf(client, resource));
    return parseResponse<AuditSearchResult>(
      await client.raw("GET", `${AUDIT_PATH}?${query.toString()}`, { timeoutMs: SEARCH_WITHIN_MS }),
    );
  });
  if (options.output === "json") process.stdout.write(events.map((event) => `${JSON.stringify(event)}\n`).join(""));
  else if (events.length === 0) printNote("No audit events found.");
  else process.stdout.write(formatTable([HEADER, ...events.map(rowOf)]));
  if (truncated) printNote("Older events also match: use --limit or --until.");
  for (const problem of problems) printNote(`Events may be missing: ${problem}`);
  if (problems.length > 0) process.exitCode = 1;
}

/** Returns a resource as events name it. An unknown one is kept, since its definition may have been deleted. */
async function pluralOf(client: ApiClient, resource: string): Promise<string> {
  const [word = "", ...subresource] = resource.split("/");
  if (UNLISTED.includes(word)) return resource;
  try {
    return [(await findResource(client, word)).resource, ...subresource].join("/");
  } catch (thrown) {
    printNote(`warning: ${errorFrom(thrown).message}`);
    return resource;
  }
}

const HEADER = ["TIME", "USER", "SOURCE", "VERB", "RESULT", "NAMESPACE", "OBJECT"];

function rowOf(event: AuditEvent): string[] {
  const { user, impersonatedUser, objectRef, responseStatus, stage } = event;
  const [path = "", ...query] = event.requestURI.split("?");
  const command = new URLSearchParams(query.join("?")).getAll("command").join(" ");
  const object = objectRef && [objectRef.resource, objectRef.name, objectRef.subresource].filter(Boolean).join("/");
  const result = [responseStatus?.code, responseStatus?.reason].filter(Boolean).join(" ");
  return [
    event.stageTimestamp.replace(/\.\d+/, ""),
    impersonatedUser === undefined ? user.username : `${user.username} as ${impersonatedUser.username}`,
    event.sourceIPs.join(","),
    event.verb,
    stage === "RequestReceived" ? "received" : stage === "ResponseStarted" ? "started" : result,
    objectRef?.namespace ?? "",
    `${object ?? path}${objectRef?.subresource === "exec" ? `: ${command}` : ""}`,
  ];
}
