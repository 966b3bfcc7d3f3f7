/** The sites that work under Docker. The first release on the cluster must serve them too. */
import type { Ingress, KubeObject } from "@trireme/api";
import { restrictionProblems } from "@trireme/compose";
import { NGINX_PREFIX, type PublishedUrl, urlsOf } from "@trireme/contracts";
import { GRADE, type Site, addressOf, gradeOf, sitesOf } from "@trireme/health";
import { probe } from "../../kubectl/manifests/urls.ts";
import { CliError } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";
import { type DockerContainer, remoteEngine } from "../volumes/docker.ts";

/** Returns the value of `spec.workingSites`, and warns of each site that it lacks. Throws if one would lose its password. */
export async function workingSites(
  objects: readonly KubeObject[],
  old: readonly DockerContainer[],
  progress: Progress,
): Promise<string[]> {
  const address = URL.parse(remoteEngine() ?? "")?.hostname.replaceAll(/[[\]]/g, "") ?? "127.0.0.1";
  await checkPasswords(objects, async (url) => (await probe(url, { address, port: url.port }))?.asksForPassword);
  const ports = old.flatMap((one) => one.ports);
  const check = async (site: Site): Promise<string[]> => {
    const url = candidatesOf(site).find(({ port }) => ports.includes(port));
    const { scheme = "http", status = 0 } = (url && (await probe(url, { address, port: url.port }))) ?? {};
    if (gradeOf(status) > GRADE.error) return [addressOf(site)];
    const reason = status === 0 ? "does not respond" : `responds with ${status}`;
    if (scheme.startsWith("http"))
      progress.note(
        `warning: the move does not check ${addressOf(site)}, which ${reason} on Docker's machine ${address}`,
      );
    return [];
  };
  return (await Promise.all(sitesOf(objects).map(check))).flat();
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
