import { PERSISTENTVOLUMECLAIMS, PODS, type PersistentVolumeClaim, type Pod, keyOf, splitKey } from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import { claimNameOf, foreignClaimProblem } from "@trireme/scheduling";
import { type ControllerContext, type ReconcilerSpec, combineSubscriptions } from "../../shared/context.ts";
import { controllerReference, isActive, withKind } from "../../shared/ownership.ts";

/** Indexes pods by the keys of the claims of their ephemeral volumes. */
const BY_EPHEMERAL_CLAIM = "ephemeral claim";

/** Creates the claims of generic ephemeral volumes. The garbage collector deletes them with their pod. */
export class EphemeralVolumeController implements ReconcilerSpec {
  readonly name = "ephemeral";
  readonly workers = 4;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
    context.caches.pods.addIndex(BY_EPHEMERAL_CLAIM, (pod) => claimsOf(pod).map(keyOf));
  }

  watch(enqueue: (key: string) => void): () => void {
    const { pods } = this.context.caches;
    return combineSubscriptions(
      pods.onChange(({ key, object }) => claimsOf(object).length > 0 && enqueue(key)),
      // The claim of an earlier pod with the same name may have been in the way.
      this.context.caches.claims.onChange(({ key }) => {
        for (const pod of pods.byIndex(BY_EPHEMERAL_CLAIM, key)) enqueue(keyOf(pod));
      }),
    );
  }

  async reconcile(key: string): Promise<void> {
    const { caches, client, events } = this.context;
    const { namespace, name } = splitKey(key);
    const pod = caches.pods.get(namespace, name);
    if (pod === undefined || !isActive(pod)) return;
    const warn = (message: string): void => events.warning(withKind(PODS, pod), "FailedBinding", message);
    const api = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
    for (const claim of claimsOf(pod)) {
      const present = this.context.caches.claims.get(namespace, claim.metadata.name);
      const problem = present && foreignClaimProblem(pod, present);
      if (problem !== undefined) warn(problem);
      if (present !== undefined) continue;
      await ignoring("AlreadyExists", api.create(claim)).catch((thrown: unknown) => {
        warn(`create PVC ${claim.metadata.name}: ${errorFrom(thrown).message}`);
        throw thrown;
      });
    }
  }
}

function claimsOf(pod: Pod): PersistentVolumeClaim[] {
  return (pod.spec.volumes ?? []).flatMap((volume) => {
    const template = volume.ephemeral?.volumeClaimTemplate;
    if (template === undefined) return [];
    const { labels, annotations } = template.metadata ?? {};
    const metadata = {
      name: claimNameOf(pod, volume)!,
      namespace: pod.metadata.namespace ?? "",
      ...(labels === undefined ? {} : { labels }),
      ...(annotations === undefined ? {} : { annotations }),
      ownerReferences: [controllerReference(PODS, pod)],
    };
    return [withKind(PERSISTENTVOLUMECLAIMS, { metadata, spec: template.spec })];
  });
}
