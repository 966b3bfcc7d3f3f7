/** Serves the web interface under a host name, by the Ingress that `webIngress` describes. */
import {
  CONFIGMAPS,
  type ConfigMap,
  EVENTS,
  type Event,
  INGRESSES,
  type Ingress,
  SECRETS,
  type Secret,
  dnsSubdomainProblems,
} from "@trireme/api";
import { pollUntil, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { SETTINGS_CONFIGMAP, WEB_INGRESS, clusterSettings, webHostOf, webIngress } from "@trireme/contracts";
import { certifiesHost } from "@trireme/pki";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { createProgress } from "../../shared/progress.ts";

const { namespace, name } = WEB_INGRESS;
const CERTIFICATE_TIMEOUT_MS = 150_000;
const POLL_MS = 1000;
/** Time for the proxies to load a certificate. */
const LOAD_MS = 2000;

export async function enableWebHost(client: ApiClient, host: string): Promise<void> {
  if (dnsSubdomainProblems(host).length > 0 || !/\.[a-z][^.]*$/.test(host))
    throw cliError("usage", `"${host}" is not a host name`, { fix: "use a name such as tri.example.com" });
  const settings = await client.resource<ConfigMap>(CONFIGMAPS, namespace).get(SETTINGS_CONFIGMAP.name);
  if (clusterSettings(settings.data)["ingress.acme-directory"] === "") {
    throw cliError("conflict", "the cluster has no ACME issuer for the certificate", {
      fix: "run `tri cluster set ingress.acme-directory=URL`, with the directory of an ACME issuer",
    });
  }
  const ingresses = client.resource<Ingress>(INGRESSES, namespace);
  const present = await ignoreNotFound(ingresses.get(name));
  const earlier = new Set(
    present && (await failuresOf(client, present)).map(({ metadata }) => metadata.resourceVersion),
  );
  const ingress = await (present
    ? ingresses.update(webIngress(host, present))
    : ingresses.create(webIngress(host, present)));
  await createProgress().step(`certificate for ${host}`, async () => {
    const secrets = client.resource<Secret>(SECRETS, namespace);
    let reason: string | undefined;
    const outcome = async (): Promise<"issued" | "failed" | false> => {
      if (certifiesHost((await ignoreNotFound(secrets.get(name)))?.data, host, Date.now())) return "issued";
      const failures = await failuresOf(client, ingress);
      reason = failures.at(-1)?.message;
      return failures.some(({ metadata }) => !earlier.has(metadata.resourceVersion)) && "failed";
    };
    if ((await pollUntil(outcome, { intervalMs: POLL_MS, timeoutMs: CERTIFICATE_TIMEOUT_MS })) !== "issued") {
      throw cliError("not-ready", reason ?? `${host} has no certificate yet`, {
        fix: `point ${host} to the nodes, and open their port 80. The cluster keeps trying until \`tri ui --no-host\``,
      });
    }
    await sleep(LOAD_MS);
  });
  printNote(`The API now accepts tokens at https://${host}. The nodes that ${host} points to can read them.`);
}

export async function disableWebHost(client: ApiClient): Promise<void> {
  const ingresses = client.resource<Ingress>(INGRESSES, namespace);
  const present = await ignoreNotFound(ingresses.get(name));
  const host = webHostOf(present);
  if (host === undefined) return printNote("The web interface has no host name.");
  await ingresses.update(webIngress(undefined, present));
  printNote(`${host} no longer serves the web interface. It stays reserved, because browsers may keep tokens for it.`);
  printNote(`To release it: tri delete ingress ${name} -n ${namespace}`);
}

async function failuresOf(client: ApiClient, { metadata }: Ingress): Promise<Event[]> {
  const fieldSelector = `involvedObject.uid=${metadata.uid},reason=CertificateFailed`;
  return [...(await client.resource<Event>(EVENTS, namespace).list({ fieldSelector })).items];
}
