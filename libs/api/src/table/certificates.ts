import type { CertificateSigningRequest } from "../kinds.ts";
import { findCondition } from "../resource.ts";
import { humanDuration } from "./age.ts";
import { AGE, NAME, printer, text } from "./column.ts";

function stateOf({ status }: CertificateSigningRequest): string {
  const has = (type: string): boolean => findCondition(status, type) !== undefined;
  const decision = has("Denied") ? "Denied" : has("Approved") ? "Approved" : "Pending";
  return `${decision}${has("Failed") ? ",Failed" : ""}${status?.certificate ? ",Issued" : ""}`;
}

export const certificateSigningRequestPrinter = printer<CertificateSigningRequest>([
  NAME,
  AGE,
  text("SignerName", "Requested signer.", ({ spec }: CertificateSigningRequest) => spec.signerName),
  text("Requestor", "User that created the request.", ({ spec }: CertificateSigningRequest) => spec.username ?? ""),
  text("RequestedDuration", "Requested lifetime of the certificate.", ({ spec }: CertificateSigningRequest) => {
    return spec.expirationSeconds === undefined ? "<none>" : humanDuration(spec.expirationSeconds * 1000);
  }),
  text("Condition", "State of the request.", stateOf),
]);
