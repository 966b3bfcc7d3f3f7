import { type KubeObject, MEMBER_KINDS, type PersistentVolumeClaim, type Resource } from "@trireme/api";
import { TriremeError, ownValue } from "@trireme/base";
import { claimNamesOf } from "@trireme/scheduling";
import { diagnoseClaim } from "./claim.ts";
import { type Diagnosis, problem } from "./diagnosis.ts";
import type { Facts } from "./facts.ts";
import { argumentFor, fixIn, sh } from "./fixes.ts";
import { diagnoseIngress, withCertificates } from "./ingress.ts";
import { diagnoseNode } from "./node.ts";
import { withAutoscaler, withOverload } from "./overload.ts";
import { diagnosePod, diagnosePods } from "./pod.ts";
import { diagnoseProject } from "./project.ts";
import { diagnoseService } from "./service.ts";
import {
  diagnoseCronJob,
  diagnoseDaemonSet,
  diagnoseDeployment,
  diagnoseJob,
  diagnoseStatefulSet,
} from "./workload.ts";

const BY_RESOURCE: Readonly<Record<string, (facts: Facts, object: never) => Diagnosis>> = {
  pods: diagnosePod,
  services: diagnoseService,
  persistentvolumeclaims: (facts, claim) => diagnoseClaim(facts, claim) ?? diagnoseConsumers(facts, claim),
  nodes: (_, node) => diagnoseNode(node),
  replicationcontrollers: diagnoseStatefulSet,
  "deployments.apps": diagnoseDeployment,
  "replicasets.apps": diagnoseStatefulSet,
  "statefulsets.apps": diagnoseStatefulSet,
  "daemonsets.apps": diagnoseDaemonSet,
  "jobs.batch": diagnoseJob,
  "cronjobs.batch": diagnoseCronJob,
  "ingresses.networking.k8s.io": diagnoseIngress,
  "projects.trireme.dev": (facts, project) =>
    diagnoseProject(facts, project, (one) =>
      diagnose(
        facts,
        MEMBER_KINDS.find(({ kind }) => kind === one.kind)!,
        one,
      ),
    ),
};

/** Explains the state of an object. Throws BadRequest if its resource is not supported. */
export function diagnose(
  facts: Facts,
  { group, resource, kind }: Pick<Resource, "group" | "resource" | "kind">,
  listed: KubeObject,
): Diagnosis {
  const explain = ownValue(BY_RESOURCE, group === "" ? resource : `${resource}.${group}`);
  if (explain === undefined) {
    const supported = Object.keys(BY_RESOURCE).join(", ");
    throw new TriremeError("BadRequest", `${resource} cannot be diagnosed; supported resources: ${supported}`);
  }
  const object = { ...listed, kind };
  const { deletionTimestamp, finalizers = [] } = object.metadata;
  if (deletionTimestamp === undefined || finalizers.length === 0) {
    const diagnosis = withCertificates(facts, object, explain(facts, object as never));
    return withOverload(facts, object, withAutoscaler(facts, object, diagnosis));
  }
  const fixes = [fixIn(object, "Find what still uses it", sh`tri describe ${argumentFor(object)}`)];
  return problem(object, `is being deleted, and is waiting for the finalizers ${finalizers.join(", ")}`, { fixes });
}

function diagnoseConsumers(facts: Facts, claim: PersistentVolumeClaim): Diagnosis {
  const { name } = claim.metadata;
  const message = "is pending: its volume is created once a pod that uses it is scheduled";
  const users = facts.pods?.filter((pod) => claimNamesOf(pod).includes(name)) ?? [];
  if (users.length > 0) return problem(claim, message, { causes: diagnosePods(facts, users) });
  const containers = [{ name: "CONTAINER", volumeMounts: [{ name, mountPath: "/PATH" }] }];
  const spec = { containers, volumes: [{ name, persistentVolumeClaim: { claimName: name } }] };
  const command = sh`kubectl patch deployment/NAME -p ${{ spec: { template: { spec } } }}`;
  return problem(claim, message, { details: ["no pod uses it"], fixes: [fixIn(claim, "Mount it", command)] });
}
