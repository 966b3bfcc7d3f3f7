/** `client.ts NAMESERVER` sends requests until its input closes, and prints a JSON line for each. */
import { randomInt } from "node:crypto";
import { Resolver } from "node:dns/promises";
import { fetchText, openLoop } from "../../e2e/http.ts";

/** Times are in ms since the epoch. A failed request has no replica. */
export interface Sample {
  readonly sentAt: number;
  readonly replica?: string;
}

const REQUESTS_PER_SECOND = 20;
const TIMEOUT_MS = 1000;
/** Both systems resolve this name to the replicas. The virtual IP of `web` would need IPVS under Swarm. */
const NAME = "tasks.web";

/** Returns the host name of a random replica. Each request has a new resolver, so that no address is cached. */
async function request(): Promise<string> {
  const resolver = new Resolver({ timeout: TIMEOUT_MS, tries: 1 });
  resolver.setServers([process.argv[2]!]);
  const addresses = await resolver.resolve4(NAME);
  return fetchText(`http://${addresses[randomInt(addresses.length)]}:8080/`, TIMEOUT_MS);
}

openLoop(REQUESTS_PER_SECOND, async () => {
  console.log(JSON.stringify({ sentAt: Date.now(), replica: await request().catch(() => undefined) }));
});
process.stdin.resume().on("end", () => process.exit());
