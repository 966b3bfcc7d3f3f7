import { CERTIFICATESIGNINGREQUESTS, type CertificateSigningRequest, type Resource, invalidObject } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { type ParsedRequest, parseRequest } from "@trireme/pki";
import { forbidden } from "../registry/errors.ts";
import type { Target } from "../request/request.ts";

const RESOURCE = CERTIFICATESIGNINGREQUESTS as Resource;
const API_CLIENTS = "kubernetes.io/kube-apiserver-client";
const ADMINISTRATORS = "system:masters";

/**
 * Checks the content of a new CertificateSigningRequest before the write, since parsing is asynchronous. Includes
 * Kubernetes' admission plugin CertificateSubjectRestriction.
 */
export async function checkCertificateRequest({ resource, subresource }: Target, body: unknown): Promise<void> {
  if (resource.group !== RESOURCE.group || subresource !== undefined) return;
  const { metadata, spec } = (body ?? {}) as Partial<CertificateSigningRequest>;
  // A missing `spec.request` is reported later by validation.
  if (typeof spec?.request !== "string" || spec.request === "") return;
  const name = metadata?.name ?? "";
  let parsed: ParsedRequest;
  try {
    parsed = await parseRequest(Buffer.from(spec.request, "base64").toString("latin1"), "any");
  } catch (thrown) {
    const message = `Invalid value: ${errorFrom(thrown).message}`;
    throw invalidObject(RESOURCE, name, [{ field: "spec.request", reason: "FieldValueInvalid", message }]);
  }
  if (spec.signerName === API_CLIENTS && parsed.o.includes(ADMINISTRATORS)) {
    throw forbidden(RESOURCE, name, `use of ${API_CLIENTS} signer with ${ADMINISTRATORS} group is not allowed`);
  }
}
