import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { findCondition } from "../../objects/conditions.ts";
import { humanDuration } from "../../values/age.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../values/names.ts";
import { CERTIFICATESIGNINGREQUESTS } from "./resources.ts";
import type { CertificateSigningRequest } from "./schema.ts";

const USAGES = [
  "any",
  "cert sign",
  "client auth",
  "code signing",
  "content commitment",
  "crl sign",
  "data encipherment",
  "decipher only",
  "digital signature",
  "email protection",
  "encipher only",
  "ipsec end system",
  "ipsec tunnel",
  "ipsec user",
  "key agreement",
  "key encipherment",
  "microsoft sgc",
  "netscape sgc",
  "ocsp signing",
  "s/mime",
  "server auth",
  "signing",
  "timestamping",
];

/** Minimum `spec.expirationSeconds`, as in Kubernetes. */
const MIN_EXPIRATION_SECONDS = 600;
const LEGACY = "kubernetes.io/legacy-unknown";

/** Validates a CSR, except for the PKCS #10 request, which the apiserver parses separately. */
function validateCertificateSigningRequest({ spec }: CertificateSigningRequest, problems: Problems): void {
  if (spec === undefined) return;
  const { usages = [], signerName, expirationSeconds } = spec;
  if (usages.length === 0) problems.required("spec.usages");
  const seen = new Set<string>();
  for (const [index, usage] of usages.entries()) {
    const at = `spec.usages[${index}]`;
    if (!USAGES.includes(usage)) problems.notSupported(at, usage, USAGES);
    else if (seen.has(usage)) problems.duplicate(at, usage);
    seen.add(usage);
  }
  if (signerName === LEGACY) {
    problems.invalid("spec.signerName", signerName, "the legacy signerName is not allowed via this API version");
  } else if (signerName) validateSignerName(signerName, problems);
  if (expirationSeconds !== undefined && expirationSeconds < MIN_EXPIRATION_SECONDS) {
    const message = `may not specify a duration less than ${MIN_EXPIRATION_SECONDS} seconds (10 minutes)`;
    problems.invalid("spec.expirationSeconds", expirationSeconds, message);
  }
}

function validateSignerName(name: string, problems: Problems): void {
  const at = "spec.signerName";
  const [domain = "", path = "", ...rest] = name.split("/");
  if (path === "" || rest.length > 0) {
    const message = "must be a fully qualified domain and path of the form 'example.com/signer-name'";
    return problems.invalid(at, name, message);
  }
  const labels = domain.split(".");
  for (const label of labels) {
    problems.each(
      at,
      domain,
      dnsLabelProblems(label).map((problem) => `validating label "${label}": ${problem}`),
    );
  }
  if (labels.length < 2)
    problems.invalid(at, domain, "should be a domain with at least two segments separated by dots");
  problems.each(at, path, dnsSubdomainProblems(path));
}

function stateOf({ status }: CertificateSigningRequest): string {
  const has = (type: string): boolean => findCondition(status, type) !== undefined;
  const decision = has("Denied") ? "Denied" : has("Approved") ? "Approved" : "Pending";
  return `${decision}${has("Failed") ? ",Failed" : ""}${status?.certificate ? ",Issued" : ""}`;
}

const certificateSigningRequestPrinter = printer<CertificateSigningRequest>([
  NAME,
  AGE,
  text("SignerName", "Requested signer.", ({ spec }: CertificateSigningRequest) => spec.signerName),
  text("Requestor", "User that created the request.", ({ spec }: CertificateSigningRequest) => spec.username ?? ""),
  text("RequestedDuration", "Requested lifetime of the certificate.", ({ spec }: CertificateSigningRequest) => {
    return spec.expirationSeconds === undefined ? "<none>" : humanDuration(spec.expirationSeconds * 1000);
  }),
  text("Condition", "State of the request.", stateOf),
]);

export const CERTIFICATES_BEHAVIORS = [
  behavior(CERTIFICATESIGNINGREQUESTS, {
    validate: validateCertificateSigningRequest,
    printer: certificateSigningRequestPrinter,
  }),
];
