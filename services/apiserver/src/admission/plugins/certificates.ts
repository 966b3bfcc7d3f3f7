import { type CertificateSigningRequest, type Resource } from "@trireme/api";
import type { Authorizer } from "../../auth/authorizer.ts";
import { deepEqual } from "../../registry/equality.ts";
import { forbidden } from "../../registry/errors.ts";
import type { User } from "../../request/user.ts";
import type { AdmissionPlugin } from "../plugin.ts";

const GROUP = "certificates.k8s.io";

function isUpdateOf(subresource: string): AdmissionPlugin["appliesTo"] {
  return (request) =>
    request.resource.group === GROUP && request.subresource === subresource && request.old !== undefined;
}

/** Requires the `approve` verb on a CSR's signer to approve or deny it. */
export function certificateApproval(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "CertificateApproval",
    appliesTo: isUpdateOf("approval"),
    validate({ user, resource, old }) {
      checkSigner(authorizer, user, "approve", resource, old as CertificateSigningRequest);
      return [];
    },
  };
}

/** Requires the `sign` verb on a CSR's signer to issue its certificate. */
export function certificateSigning(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "CertificateSigning",
    appliesTo: isUpdateOf("status"),
    validate({ user, resource, object, old }) {
      const [next, current] = [object, old].map((one) => (one as CertificateSigningRequest).status ?? {});
      if (!deepEqual(next, current)) {
        checkSigner(authorizer, user, "sign", resource, old as CertificateSigningRequest);
      }
      return [];
    },
  };
}

function checkSigner(
  authorizer: Authorizer,
  user: User,
  verb: "approve" | "sign",
  resource: Resource,
  { metadata, spec: { signerName } }: CertificateSigningRequest,
): void {
  const domain = signerName.slice(0, signerName.indexOf("/"));
  const isAllowed = [signerName, `${domain}/*`].some((name) => {
    return authorizer.authorize(user, { verb, group: GROUP, resource: "signers", name }).allowed;
  });
  if (isAllowed) return;
  const reason = `user not permitted to ${verb} requests with signerName "${signerName}"`;
  throw forbidden(resource, metadata.name, reason);
}
