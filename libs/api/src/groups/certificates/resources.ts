import { type Resource, STATUS_VERBS, define } from "../../schema/resource.ts";
import { CertificateSigningRequest } from "./schema.ts";

const gvk = CertificateSigningRequest.kind!;

export const CERTIFICATESIGNINGREQUESTS = define<CertificateSigningRequest>(
  CertificateSigningRequest,
  "certificatesigningrequests",
  {
    namespaced: false,
    shortNames: ["csr"],
    status: true,
    subresources: [{ name: "approval", ...gvk, verbs: STATUS_VERBS }],
  },
);

export const CERTIFICATES_RESOURCES: readonly Resource[] = [CERTIFICATESIGNINGREQUESTS];
