import { CONFIGMAPS, type ConfigMap, type Ingress, type KubeObject, SECRETS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { SETTINGS_CONFIGMAP, clusterSettings, urlsOf, usesAcme } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { ignoreForbidden } from "../objects/scope.ts";

/**
 * Returns a note about the https URLs of `objects` whose ACME certificate is not issued yet. Returns undefined if there
 * are none, if the cluster has no issuer, or if the caller may not read the settings or the Secrets.
 */
export async function certificateNote(client: ApiClient, objects: readonly KubeObject[]): Promise<string | undefined> {
  const ingresses = (objects.filter(({ kind }) => kind === "Ingress") as Ingress[]).filter(usesAcme);
  if (ingresses.length === 0 || !(await hasIssuer(client))) return undefined;
  const missing = (await Promise.all(ingresses.map((ingress) => hostsWithoutSecret(client, ingress)))).flat();
  if (missing[0] === undefined) return undefined;
  const hosts = [...new Set(missing.map(({ host }) => host))].join(", ");
  const { name, namespace } = missing[0].ingress.metadata;
  return `no certificate for ${hosts} yet, so browsers show a warning; check with \`tri why ingress/${name} -n ${namespace}\``;
}

async function hasIssuer(client: ApiClient): Promise<boolean> {
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const settings = await ignoreForbidden(ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name)));
  return clusterSettings(settings?.data)["ingress.acme-directory"] !== "";
}

async function hostsWithoutSecret(client: ApiClient, ingress: Ingress): Promise<{ ingress: Ingress; host: string }[]> {
  const secrets = client.resource<KubeObject>(SECRETS, ingress.metadata.namespace);
  const printed = new Set(urlsOf(ingress).map(({ host }) => host));
  const missing: string[] = [];
  for (const { secretName, hosts = [] } of ingress.spec?.tls ?? []) {
    if (!secretName) continue;
    const isMissing = ignoreNotFound(secrets.get(secretName)).then((secret) => secret === undefined);
    if (await ignoreForbidden(isMissing)) missing.push(...hosts.filter((host) => printed.has(host)));
  }
  return missing.map((host) => ({ ingress, host }));
}
