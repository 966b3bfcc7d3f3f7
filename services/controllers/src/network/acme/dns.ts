/** Queries the name servers of a zone directly, since a cache keeps an old or a negative answer for hours. */
import { Resolver } from "node:dns/promises";
import { TriremeError, pollUntil } from "@trireme/base";
import { classify } from "@trireme/notify";
import { hookRunner, inspectHook } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { WithRecord } from "./client.ts";

/** A tenant chooses the name and its records, so these bound the queries and requests for it. */
const MAX_RECORDS = 4;
const MAX_ZONE_LABELS = 6;
const QUERY = { timeout: 1500, tries: 1 };
/** A hook may wait for its provider. */
const HOOK_SECONDS = 300;
const PROPAGATION = { intervalMs: 2000, timeoutMs: 120_000 };

export const isPublic = (address: string): boolean => classify(address, { own: [], allowed: [] }) === "public";

/** Returns records from `servers`, or else from the machine's resolver. Returns none after an error. */
async function query(
  name: string,
  type: "A" | "AAAA" | "CNAME" | "NS" | "TXT",
  servers: readonly string[] = [],
): Promise<string[]> {
  const resolver = new Resolver(QUERY);
  if (servers.length > 0) resolver.setServers(servers);
  const records = (await resolver.resolve(name, type).catch(() => [])) as string[] | string[][];
  return type === "TXT" ? records.flat() : records.flat().toSorted().slice(0, MAX_RECORDS);
}

/** Returns the public addresses of the name servers of the zone that contains a name. */
async function authoritiesOf(name: string): Promise<string[]> {
  const labels = name.split(".").slice(-MAX_ZONE_LABELS);
  const zones = labels.slice(0, -1).map((_, index) => labels.slice(index).join("."));
  const answers = await Promise.all(zones.map((zone) => query(zone, "NS")));
  const servers = answers.find(({ length }) => length > 0) ?? [];
  const addresses = await Promise.all(servers.map((server) => query(server, "A")));
  return addresses.flatMap((some) => some.find(isPublic) ?? []);
}

async function addressesAt(name: string, servers?: readonly string[]): Promise<string[]> {
  return (await Promise.all([query(name, "A", servers), query(name, "AAAA", servers)])).flat();
}

/** Returns the addresses of a host. The machine's resolver is the fallback, and resolves an alias in another zone. */
export async function currentAddresses(host: string): Promise<string[]> {
  const servers = await authoritiesOf(host);
  if (servers.length === 0) return addressesAt(host);
  const [addresses, [alias = host]] = await Promise.all([addressesAt(host, servers), query(host, "CNAME", servers)]);
  return addresses.length > 0 ? addresses : addressesAt(alias);
}

/** Waits until all public name servers return a record. After the timeout, the issuer may still see it. */
async function awaitRecord(name: string, value: string): Promise<void> {
  const servers = await authoritiesOf(name);
  await pollUntil(async () => {
    const answers = await Promise.all(servers.map((server) => query(name, "TXT", [server])));
    return answers.every((values) => values.includes(value));
  }, PROPAGATION);
}

/** Publishes the records of DNS-01 challenges with the administrator's hook. Throws if the hook cannot run. */
export function recordsByHook(path: string, log: Logger): WithRecord {
  const { problem } = inspectHook(path);
  if (problem !== undefined)
    throw new TriremeError("BadRequest", `the DNS hook ${problem}; install it on each server with --dns-hook`);
  const run = hookRunner(path, HOOK_SECONDS, log);
  return async (name, value, validate) => {
    const record = { RECORD_NAME: name, RECORD_VALUE: value };
    try {
      const failure = await run({ ...record, ACTION: "add" });
      if (failure !== undefined) throw new TriremeError("BadRequest", `the DNS hook has failed: ${failure}`);
      await awaitRecord(name, value);
      await validate();
    } finally {
      // A failure is logged. The record that it leaves validates nothing else.
      await run({ ...record, ACTION: "remove" });
    }
  };
}
