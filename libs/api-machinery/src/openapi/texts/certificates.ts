import {
  CertificateSigningRequest,
  CertificateSigningRequestCondition,
  CertificateSigningRequestSpec,
  CertificateSigningRequestStatus,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

export const CERTIFICATE_TEXTS: readonly Text[] = [
  text(CertificateSigningRequest, "Request for a certificate. A signer issues it after the approval."),
  text(CertificateSigningRequestSpec, "Requested certificate. Immutable.", {
    expirationSeconds: "Requested lifetime, at least 600 seconds. The signer may issue a shorter one.",
    groups: "Groups of the user that created the request. Set by the cluster.",
    extra: "Further attributes of that user. The cluster leaves them empty.",
    request: "Certificate request in the format PKCS #10, as PEM.",
    signerName: "Signer, such as kubernetes.io/kube-apiserver-client.",
    uid: "UID of the user that created the request. Set by the cluster.",
    usages: "Usages of the key, such as client auth.",
    username: "User that created the request. Set by the cluster.",
  }),
  text(CertificateSigningRequestStatus, "State of a request.", {
    certificate: "Issued certificates as PEM.",
    conditions: "Approved, Denied or Failed.",
  }),
  text(CertificateSigningRequestCondition, "State of a request.", { lastUpdateTime: "Time of the last update." }),
];
