/** What decides the pod that receives a request. */
import { EXPECTED_PODS, LOAD_BALANCING, REQUESTS_PER_POD, type Service } from "@trireme/api";

/** The condition of a running pod that has not opened its ports yet. Its Services prefer their other pods. */
export const PORTS_CLOSED = "trireme.dev/PortsClosed";

export interface Balancing {
  /** Whether pods receive requests in turn, instead of by their open requests. */
  readonly isEven: boolean;
  /** 0 is unlimited. */
  readonly requestsPerPod: number;
  /** 0 is unknown. */
  readonly expectedPods: number;
}

/** Reads the annotations of a Service. An invalid value counts as absent. */
export function balancingOf({ metadata: { annotations = {} } }: Pick<Service, "metadata">): Balancing {
  return {
    isEven: annotations[LOAD_BALANCING] === "even",
    requestsPerPod: countIn(annotations[REQUESTS_PER_POD]),
    expectedPods: countIn(annotations[EXPECTED_PODS]),
  };
}

const countIn = (text = ""): number => (/^\d{1,9}$/.test(text) ? Number(text) : 0);
