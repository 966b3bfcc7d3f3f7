/** The sites that work under Docker. The first release on the cluster must serve them too. */
import type { Ingress, KubeObject } from "@trireme/api";
import { restrictionProblems } from "@trireme/compose";
import { NGINX_PREFIX, type PublishedUrl, urlsOf } from "@trireme/contracts";
import { GRADE, type Site, addressOf, gradeOf, sitesOf } from "@trireme/health";
import { probe } from "../../kubectl/manifests/urls.ts";
import { CliError } from "../../shared/errors/problem.ts";
import { type DockerContainer, remoteEngine } from "../volumes/docker.ts";

/** As long as the check of a release waits. A slower site would fail that check in any case. */
const TIMEOUT_MS = 5_000;

interface OldSites {
  /** The value of `spec.workingSites`. */
  readonly working: string[];
  /** A sentence for each site that a move cannot check. */
  readonly unchecked: string[];
}

/** Requests the sites of `objects` on Docker's machine. Throws if one would lose its password. */
export async function readOldSites(objects: readonly KubeObject[], old: readonly DockerContainer[]): Promise<OldSites> {
  const address = URL.parse(remoteEngine() ?? "")?.hostname.replaceAll(/[[\]]/g, "") ?? "127.0.0.1";
  const request = (url: PublishedUrl) => probe(url, { address, port: url.port }, TIMEOUT_MS);
  await checkPasswords(objects, async (url) => (await request(url))?.asksForPassword);
  const ports = old.flatMap((one) => one.ports);
  const check = async (site: Site): Promise<{ working?: string; unchecked?: string }> => {
    const url = candidatesOf(site).find(({ port }) => ports.includes(port));
    const { scheme = "http", status = 0 } = (url && (await request(url))) ?? {};
    if (gradeOf(status) > GRADE.error) return { working: addressOf(site) };
    if (!scheme.startsWith("http")) return {};
    const reason = status === 0 ? "no response" : `the status ${status}`;
    return {
      unchecked: `The move does not check ${addressOf(site)}, which gave ${reason} on Docker's machine ${address}.`,
    };
  };
  const results = await Promise.all(sitesOf(objects).map(check));
  return {
    working: results.flatMap(({ working }) => working ?? []),
    unchecked: results.flatMap(({ unchecked }) => unchecked ?? []),
  };
}

/** Throws if a host requires a password under Docker, and has none in `objects`. Its proxy may be outside the project. */
export async function checkPasswords(
  objects: readonly KubeObject[],
  asksForPassword: (url: PublishedUrl) => Promise<boolean | undefined>,
): Promise<void> {
  const hosted = sitesOf(objects).filter(({ host, port }) => host !== `localhost:${port}`);
  const before = hosted.map(async (site): Promise<Ingress[]> => {
    const answers = await Promise.all(candidatesOf(site).map(asksForPassword));
    if (!answers.includes(true)) return [];
    const metadata = { name: site.service, annotations: { [`${NGINX_PREFIX}auth-secret`]: "docker" } };
    const rule = { host: site.host, http: { paths: [{ path: site.path, pathType: "Exact", backend: {} }] } };
    return [{ kind: "Ingress", metadata, spec: { rules: [rule] } } as Ingress];
  });
  const problems = restrictionProblems((await Promise.all(before)).flat(), objects).map((one) => ({
    ...one,
    id: "conflict" as const,
    message: `${one.message}, unless the service itself requires it`,
  }));
  if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was moved" });
}

/** Returns the URLs at which Docker may serve a site: its published port, or else its host behind a proxy. */
function candidatesOf({ backend, host, path, port }: Site): PublishedUrl[] {
  if (host === `localhost:${port}`) return urlsOf(backend!).filter((url) => url.port === port);
  return [
    { scheme: "https", host, path, port: 443 },
    { scheme: "http", host, path, port: 80 },
  ];
}
