/** APIServices: the served API groups. */
import { type Infer, bool, bytes, int32, list, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const registration = packageOf("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1", "apiregistration.k8s.io", "v1");

export const APIServiceReference = registration("ServiceReference", {
  namespace: str(1),
  name: str(2),
  port: int32(3).explicit(),
});

export const APIServiceSpec = registration("APIServiceSpec", {
  service: ref(1, APIServiceReference),
  group: str(2),
  version: str(3),
  insecureSkipTLSVerify: bool(4),
  caBundle: bytes(5),
  groupPriorityMinimum: int32(7).required(),
  versionPriority: int32(8).required(),
});

export const APIServiceCondition = registration("APIServiceCondition", {
  type: str(1).required(),
  status: str(2).required(),
  lastTransitionTime: time(3),
  reason: str(4),
  message: str(5),
});

export const APIServiceStatus = registration("APIServiceStatus", {
  conditions: list(1, APIServiceCondition).by("type"),
});

export const APIService = registration.kind("APIService", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, APIServiceSpec).always(),
  status: ref(3, APIServiceStatus),
});
export interface APIService extends Infer<typeof APIService> {}
