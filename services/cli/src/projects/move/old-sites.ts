/** The sites that work under Docker. The first release on the cluster must serve them too. */
import type { KubeObject } from "@trireme/api";
import { type PublishedUrl, urlsOf } from "@trireme/contracts";
import { GRADE, type Site, addressOf, gradeOf, sitesOf } from "@trireme/health";
import { probe } from "../../kubectl/manifests/urls.ts";
import { type DockerContainer, remoteEngine } from "../volumes/docker.ts";

/** Returns the value of `spec.workingSites`. It lacks the sites that this machine cannot reach. */
export async function workingSites(objects: readonly KubeObject[], old: readonly DockerContainer[]): Promise<string[]> {
  const address = URL.parse(remoteEngine() ?? "")?.hostname.replaceAll(/[[\]]/g, "") ?? "127.0.0.1";
  const ports = old.flatMap((one) => one.ports);
  const check = async (site: Site): Promise<string[]> => {
    const url = candidatesOf(site).find(({ port }) => ports.includes(port));
    const { status = 0 } = (url && (await probe(url, { address, port: url.port }))) ?? {};
    return gradeOf(status) > GRADE.error ? [addressOf(site)] : [];
  };
  return (await Promise.all(sitesOf(objects).map(check))).flat();
}

/** Returns the URLs at which Docker may serve a site: its published port, or else its host behind a proxy. */
function candidatesOf({ backend, host, path, port }: Site): PublishedUrl[] {
  if (host === `localhost:${port}`) return urlsOf(backend!).filter((url) => url.port === port);
  return [
    { scheme: "https", host, path, port: 443 },
    { scheme: "http", host, path, port: 80 },
  ];
}
