/** The annotations of a Service that the nodes' HTTP proxies read. An invalid value counts as absent. */
import { EXPECTED_PODS, LOAD_BALANCING, REQUESTS_PER_POD, type Service } from "@trireme/api";

export interface Balancing {
  /** Whether pods receive requests in turn, instead of by their open requests. */
  readonly isEven: boolean;
  /** 0 is unlimited. */
  readonly requestsPerPod: number;
  /** 0 is unknown. */
  readonly expectedPods: number;
}

export function balancingOf({ metadata: { annotations = {} } }: Pick<Service, "metadata">): Balancing {
  return {
    isEven: annotations[LOAD_BALANCING] === "even",
    requestsPerPod: countIn(annotations[REQUESTS_PER_POD]),
    expectedPods: countIn(annotations[EXPECTED_PODS]),
  };
}

const countIn = (text = ""): number => (/^\d{1,9}$/.test(text) ? Number(text) : 0);
