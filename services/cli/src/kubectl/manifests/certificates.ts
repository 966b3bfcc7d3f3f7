import {
  CONFIGMAPS,
  type ConfigMap,
  type Ingress,
  type KubeObject,
  SECRETS,
  SECRET_LABEL,
  type Secret,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  type ClusterSettings,
  PART_OF_LABEL,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  sharedCertificateOf,
  urlsOf,
  usesAcme,
} from "@trireme/contracts";
import { certifiesHost } from "@trireme/pki";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { ignoreForbidden } from "../objects/scope.ts";

/**
 * Returns a note about the https URLs of `objects` whose ACME certificate is not issued yet. Returns undefined if there
 * are none, if the cluster has no issuer, or if the caller may not read the settings or the Secrets.
 */
export async function certificateNote(client: ApiClient, objects: readonly KubeObject[]): Promise<string | undefined> {
  const ingresses = (objects.filter(({ kind }) => kind === "Ingress") as Ingress[]).filter(usesAcme);
  if (ingresses.length === 0) return undefined;
  const settings = await readSettings(client);
  if (settings["ingress.acme-directory"] === "") return undefined;
  const missing = (await Promise.all(ingresses.map((ingress) => hostsWithoutSecret(client, ingress))))
    .flat()
    .filter(({ host }) => !sharedCertificateOf(settings["ingress.acme-dns-names"], host));
  if (missing[0] === undefined) return undefined;
  const hosts = [...new Set(missing.map(({ host }) => host))].join(", ");
  const { labels, name, namespace } = missing[0].ingress.metadata;
  const scope = labels?.[PART_OF_LABEL] === namespace ? `-p ${namespace}` : `ingress/${name} -n ${namespace}`;
  return `no certificate for ${hosts} yet, so browsers show a warning; check with \`tri why ${scope}\``;
}

/** Returns a warning for each stored secret that is not a valid certificate for the hosts that use it. */
export async function storedCertificateWarnings(client: ApiClient, objects: readonly KubeObject[]): Promise<string[]> {
  const warnings: string[] = [];
  for (const ingress of objects.filter(({ kind }) => kind === "Ingress") as Ingress[]) {
    const secrets = client.resource<Secret>(SECRETS, ingress.metadata.namespace);
    for (const { hosts = [], secretName } of usesAcme(ingress) ? [] : (ingress.spec?.tls ?? [])) {
      const secret = secretName ? await ignoreForbidden(ignoreNotFound(secrets.get(secretName))) : undefined;
      if (secret?.metadata.labels?.[SECRET_LABEL] === undefined) continue;
      const failing = hosts.filter((host) => !certifiesHost(secret.data, host, Date.now())).join(", ");
      if (failing)
        warnings.push(`the secret ${secretName} is no valid certificate for ${failing}; \`tri status\` shows why`);
    }
  }
  return warnings;
}

async function readSettings(client: ApiClient): Promise<ClusterSettings> {
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const settings = await ignoreForbidden(ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name)));
  return clusterSettings(settings?.data);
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
