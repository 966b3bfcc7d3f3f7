/** Leases. */
import { type Infer, int32, microTime, packageOf, ref, str } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const coordination = packageOf("io.k8s.api.coordination.v1", "coordination.k8s.io", "v1");

export const LeaseSpec = coordination("LeaseSpec", {
  holderIdentity: str(1).explicit(),
  leaseDurationSeconds: int32(2).explicit(),
  acquireTime: microTime(3),
  renewTime: microTime(4),
  leaseTransitions: int32(5).explicit(),
  strategy: str(6).explicit().gatedBy("CoordinatedLeaderElection"),
  preferredHolder: str(7).explicit().gatedBy("CoordinatedLeaderElection"),
});
export interface LeaseSpec extends Infer<typeof LeaseSpec> {}

export const Lease = coordination.kind("Lease", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, LeaseSpec).always(),
});
export interface Lease extends Infer<typeof Lease> {}
