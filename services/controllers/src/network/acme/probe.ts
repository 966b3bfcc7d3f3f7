/** Checks whether an issuer's HTTP-01 challenge would reach the cluster. */
import { get } from "node:http";
import { get as getWithTls } from "node:https";
import { isIPv6 } from "node:net";
import { rejectUpgrade } from "@trireme/system";
import { currentAddresses, isPublic } from "./dns.ts";

const PATH = "/.well-known/acme-challenge/probe";
const TIMEOUT_MS = 3000;
const MAX_BODY = 100;

/** Requests a test challenge. Returns the start of the body, or undefined without a response. Follows no redirect. */
export function probe(address: string, port: number, host: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    // Like an issuer, it accepts any certificate.
    const options = {
      host: address,
      port,
      path: PATH,
      headers: { host },
      agent: false,
      rejectUnauthorized: false,
      signal,
    };
    const sent = (port === 443 ? getWithTls : get)(options, (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (text: string) => {
        body += text;
        if (body.length > MAX_BODY) sent.destroy();
      });
      response.on("close", () => resolve(body.slice(0, MAX_BODY)));
    });
    rejectUpgrade(sent);
    sent.on("error", () => resolve(undefined));
  });
}

/**
 * Returns why a host does not lead to the cluster, or undefined if it does. The cluster's `own` addresses need no
 * request. A tenant controls the records, so a private address is neither called nor revealed.
 */
export async function obstacleOf(
  host: string,
  own: readonly string[],
  expected: string,
  network = { currentAddresses, probe },
): Promise<string | undefined> {
  const addresses = await network.currentAddresses(host);
  const others = addresses.filter((address) => !own.includes(address));
  if (addresses.length === 0 || !others.every(isPublic)) return `${host} has no public address in DNS`;
  for (const address of others) {
    const answer = await network.probe(address, 80, host);
    if (answer === expected) continue;
    // This server may lack IPv6, and issuers fall back to IPv4.
    if (answer === undefined && isIPv6(address) && !addresses.every(isIPv6)) continue;
    if (answer === undefined) return `${host} points to ${address}, which does not respond on port 80`;
    // A proxy in front of the cluster may redirect to HTTPS.
    if ((await network.probe(address, 443, host)) !== expected)
      return `${host} points to ${address}, which is not this cluster`;
  }
  return undefined;
}
