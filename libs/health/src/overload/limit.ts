/** What keeps an overloaded service from growing, and how the user lifts that limit. */
import { type HorizontalPodAutoscaler, podSpecOf } from "@trireme/api";
import { exclusiveVolumes, isComposeService } from "@trireme/contracts";
import { UPLOADS_GUIDE, classifyPod, describeLackOfRoom, inScopeOf, lackOfRoom, sh } from "@trireme/diagnosis";
import { declaredRateOf, isBlind } from "./autoscaler.ts";
import type { Context } from "../facts.ts";
import { whyCommand } from "../reason.ts";
import { type Service, dependenciesOf, indexed, isDatabase } from "../service.ts";

interface Limit {
  readonly clause: string;
  readonly fix?: string;
  /** Whether it ends without a person. */
  readonly isTransient?: boolean;
}

interface Shortage {
  readonly service: Service;
  readonly autoscaler: HorizontalPodAutoscaler | undefined;
  /** When the overload began. */
  readonly since: number;
  /** An estimate of the replicas that would serve the arrivals. */
  readonly needed: number;
}

/** The time for an autoscaler to react, and for the queues to empty after its replicas have started. */
const REACTION_MS = 30_000;
/** Visitors choose the arrivals, so a fix proposes at most this multiple of the replicas. */
const MAX_GROWTH = 10;
/** The images of web servers, which often only pass requests on. */
const PROXY_IMAGE = /(?:^|\/)(?:caddy|haproxy|httpd|nginx|openresty|traefik)[^/]*$/;

export const DRAINING: Limit = { clause: "the rush has ended, and its requests are still queued", isTransient: true };

export function limitOf(context: Context, services: readonly Service[], shortage: Shortage): Limit {
  const { autoscaler, service, since } = shortage;
  const { culprit, desired, workload } = service;
  const lack = workload.pods.map((pod) => lackOfRoom(context, pod)).find(Boolean);
  if (lack !== undefined) {
    const fix = lack.volume
      ? `move the uploads to a bucket, so that replicas can run on every machine (${UPLOADS_GUIDE})`
      : "add a machine; `tri cluster token create` creates its join token";
    return { clause: describeLackOfRoom(lack), fix };
  }
  // A full pod may fail its healthcheck.
  if (culprit !== undefined && classifyPod(culprit).reason !== "Unhealthy")
    return { clause: "some of its replicas do not run", fix: whyCommand(workload.object) };
  const growing = { clause: "more replicas are starting", isTransient: true };
  if (workload.pods.some((pod) => classifyPod(pod).state === "starting")) return growing;
  if (autoscaler === undefined) return fixedLimit(services, shortage);
  const { spec, status } = autoscaler;
  if (desired >= spec.maxReplicas) {
    const key = isComposeService(workload.object) ? "x-trireme.autoscale.max in the compose file" : "maxReplicas";
    return { clause: `it is at its maximum of ${replicas(desired)}`, fix: scaleFix(shortage, `raise ${key}`) };
  }
  const changedAt = Math.max(since, context.timers.timeOf(status?.lastScaleTime) || 0);
  if (!context.timers.hasPassed(changedAt + REACTION_MS)) return { ...growing, clause: "it is growing" };
  if (isBlind(autoscaler)) return { clause: "its autoscaler cannot read its metric", fix: scaleFix(shortage) };
  const verb = declaredRateOf(autoscaler) === undefined ? "set" : "lower";
  const lasting = isComposeService(workload.object)
    ? `${verb} x-trireme.autoscale.requests_per_second in the compose file`
    : "change the target of its autoscaler";
  return { clause: "the target of its autoscaler requires no more replicas", fix: scaleFix(shortage, lasting) };
}

function fixedLimit(services: readonly Service[], shortage: Shortage): Limit {
  const { service } = shortage;
  const { object } = service.workload;
  const isProxy = podSpecOf(object)?.containers.some(({ image = "" }) => PROXY_IMAGE.test(image));
  const behind = isProxy ? dependenciesOf(service, indexed(services)).find((one) => !isDatabase(one)) : undefined;
  if (behind !== undefined && isComposeService(object)) {
    const fix = `give ${behind.name} more replicas, or x-trireme.autoscale.requests_per_second in the compose file`;
    return { clause: `it may be waiting for ${behind.name}`, fix };
  }
  const [volume] = exclusiveVolumes(object);
  if (volume !== undefined) {
    const fix = `move the uploads to a bucket, so that it can have more replicas (${UPLOADS_GUIDE})`;
    return { clause: `only one replica may write the volume ${volume}`, fix };
  }
  const lasting = isComposeService(object) ? "add x-trireme.autoscale in the compose file" : undefined;
  return { clause: `it has a fixed number of ${replicas(service.desired)}`, fix: scaleFix(shortage, lasting) };
}

/** `lasting` is the change that outlasts the next release. */
function scaleFix({ needed, service: { desired, name, workload } }: Shortage, lasting?: string): string {
  const count = Math.min(Math.max(needed, desired + 1), MAX_GROWTH * desired);
  const command = inScopeOf(workload.object, sh`tri scale ${`${name}=${count}`}`);
  return lasting === undefined ? command : `run \`${command}\`, and ${lasting}`;
}

const replicas = (count: number): string => `${count} ${count === 1 ? "replica" : "replicas"}`;
