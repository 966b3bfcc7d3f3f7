/** CertificateSigningRequests. */
import { type Infer, bytes, int32, list, map, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const certificates = packageOf("io.k8s.api.certificates.v1", "certificates.k8s.io", "v1");

export const CertificateSigningRequestSpec = certificates("CertificateSigningRequestSpec", {
  request: bytes(1).required(),
  username: str(2),
  uid: str(3),
  groups: list(4, "string"),
  usages: list(5, "string"),
  extra: map(6, "strings"),
  signerName: str(7).required(),
  expirationSeconds: int32(8).explicit(),
});

export const CertificateSigningRequestCondition = certificates("CertificateSigningRequestCondition", {
  type: str(1).required(),
  reason: str(2),
  message: str(3),
  lastUpdateTime: time(4),
  lastTransitionTime: time(5),
  status: str(6).required(),
});
export interface CertificateSigningRequestCondition extends Infer<typeof CertificateSigningRequestCondition> {}

export const CertificateSigningRequestStatus = certificates("CertificateSigningRequestStatus", {
  conditions: list(1, CertificateSigningRequestCondition).keyed("type"),
  certificate: bytes(2),
});
export interface CertificateSigningRequestStatus extends Infer<typeof CertificateSigningRequestStatus> {}

export const CertificateSigningRequest = certificates.kind("CertificateSigningRequest", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, CertificateSigningRequestSpec).required(),
  status: ref(3, CertificateSigningRequestStatus),
});
export interface CertificateSigningRequest extends Infer<typeof CertificateSigningRequest> {}
