import { type Deployment, type Event, type Ingress, type KubeObject, labelSelectorMatches } from "@trireme/api";
import { EVENT_ACTIONS, backendServices, sharedCertificateOf, usesAcme } from "@trireme/contracts";
import { type Diagnosis, type Fix, healthy, problem } from "./diagnosis.ts";
import { type Facts, named, timeOf } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { diagnoseService } from "./service.ts";

const SET_ISSUER = "tri cluster set ingress.acme-directory=URL";

/** Explains the Services of an Ingress, and then its ACME certificates. */
export function diagnoseIngress(facts: Facts, ingress: Ingress): Diagnosis {
  const backends = backendServices(ingress);
  const causes = backends.flatMap((name) => serviceProblem(facts, ingress, name) ?? []);
  if (causes.length > 0) return problem(ingress, "has a backend that does not work", { causes });
  const diagnosis = healthy(
    ingress,
    `routes to ${backends.map((name) => `service/${name}`).join(", ") || "no Service"}`,
  );
  const isUnissued = ({ secretName }: { secretName?: string | undefined }): boolean =>
    !named(facts.secrets, secretName);
  if (facts.issuer === "" && usesAcme(ingress) && ingress.spec?.tls?.some(isUnissued)) {
    const fixes = [{ description: "For a trusted certificate, set ingress.acme-directory", command: SET_ISSUER }];
    return { ...diagnosis, details: ["it uses the default certificate: the cluster has no ACME issuer"], fixes };
  }
  return certificateProblem(facts, ingress) ?? diagnosis;
}

/** Adds the certificate problems of the Ingresses that route to an otherwise healthy workload, pod or Service. */
export function withCertificates(facts: Facts, object: KubeObject, diagnosis: Diagnosis): Diagnosis {
  if (!diagnosis.healthy) return diagnosis;
  const services = servicesOf(facts, object);
  const causes = (facts.ingresses ?? [])
    .filter((ingress) => backendServices(ingress).some((name) => services.includes(name)))
    .flatMap((ingress) => certificateProblem(facts, ingress) ?? []);
  if (causes.length === 0) return diagnosis;
  const message = `${diagnosis.message}, but a certificate is missing`;
  return { ...diagnosis, healthy: false, message, causes: [...diagnosis.causes, ...causes] };
}

function serviceProblem(facts: Facts, ingress: Ingress, name: string): Diagnosis | undefined {
  if (facts.services === undefined) return undefined;
  const service = named(facts.services, name);
  if (service === undefined) {
    const fixes = [
      fixIn(ingress, "Create it, or correct the backend", sh`kubectl edit ingress/${ingress.metadata.name}`),
    ];
    return problem({ kind: "Service", metadata: { name } }, "does not exist", { fixes });
  }
  const diagnosis = diagnoseService(facts, service);
  return diagnosis.healthy ? undefined : diagnosis;
}

/** Explains the first ACME certificate of an Ingress that is missing or failed to renew. */
function certificateProblem(facts: Facts, ingress: Ingress): Diagnosis | undefined {
  if (!usesAcme(ingress) || facts.issuer === "") return undefined;
  for (const { secretName, hosts: listed = [] } of ingress.spec?.tls ?? []) {
    const all = listed.length > 0 ? listed : (ingress.spec?.rules ?? []).flatMap(({ host }) => host ?? []);
    // HTTP-01 cannot validate wildcards, so they are never ordered. A shared certificate has its own alert.
    const hosts = all.filter((host) => !host.includes("*") && !sharedCertificateOf(facts.sharedNames ?? [], host));
    if (!secretName || hosts.length === 0) continue;
    const exists = named(facts.secrets, secretName) !== undefined;
    const subject = `certificate for ${hosts.join(", ")}`;
    const failure = lastFailure(facts, ingress, secretName);
    if (failure !== undefined) {
      const fixes = fixesFor(failure, hosts[0]!, facts.issuer);
      return problem(ingress, exists ? `cannot renew its ${subject}` : `has no ${subject}`, {
        details: [failure.message ?? ""],
        fixes,
      });
    }
    if (exists || facts.secrets === undefined || facts.issuer === undefined) continue;
    const details = ["no recent order has failed; an order usually takes under a minute"];
    return problem(ingress, `has no ${subject} yet`, { details, fixes: [checkHost(hosts[0]!)] });
  }
  return undefined;
}

/** Returns the event of the latest order for a Secret if that order failed, and the Secret was not created since. */
function lastFailure(facts: Facts, { metadata }: Ingress, secret: string): Event | undefined {
  const last = facts.events
    ?.filter(
      ({ involvedObject, reason = "", related }) =>
        involvedObject.uid === metadata.uid &&
        /^Certificate(?:Failed|Issued)$/.test(reason) &&
        related?.name === secret,
    )
    .toSorted((a, b) => timeOf(a).localeCompare(timeOf(b)))
    .at(-1);
  if (last?.reason !== "CertificateFailed") return undefined;
  const created = named(facts.secrets, secret)?.metadata.creationTimestamp ?? "";
  return Date.parse(created) >= Date.parse(timeOf(last)) ? undefined : last;
}

function fixesFor({ action }: Event, host: string, issuer: string | undefined): Fix[] {
  if (action !== EVENT_ACTIONS.callIssuer) return [checkHost(host)];
  return [
    { description: "Check on a server that it reaches the issuer", command: sh`curl ${issuer ?? "DIRECTORY_URL"}` },
    { description: "Or correct the ingress.acme-* settings, which starts a new attempt", command: SET_ISSUER },
  ];
}

function checkHost(host: string): Fix {
  return {
    description: `Point ${host} at the nodes and open port 80, then check from another network`,
    command: sh`curl ${`http://${host}/.well-known/acme-challenge/probe`}`,
  };
}

/** Returns the names of the Services that select a workload or pod, or the name of the Service itself. */
function servicesOf(facts: Facts, object: KubeObject): string[] {
  if (object.kind === "Service") return [object.metadata.name];
  const pod = object.kind === "Pod" ? object : (object as Partial<Deployment>).spec?.template;
  const selects = (matchLabels: Record<string, string>): boolean =>
    Object.keys(matchLabels).length > 0 && labelSelectorMatches({ matchLabels }, pod?.metadata?.labels ?? {});
  return (facts.services ?? []).filter(({ spec }) => selects(spec.selector ?? {})).map(({ metadata }) => metadata.name);
}
