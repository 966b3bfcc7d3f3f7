import type { Pod } from "@trireme/api";
import { PART_OF_LABEL } from "../compose/depends-on.ts";
import { isMember } from "./standbys.ts";

export const isComposePod = ({ metadata, spec }: Pod): boolean =>
  spec.enableServiceLinks === false && metadata.labels?.[PART_OF_LABEL] === metadata.namespace;

/** A member of a database keeps Kubernetes' delays, so that a primary that keeps crashing loses its lock to a standby. */
export const hasDockerBackoff = (pod: Pod): boolean => isComposePod(pod) && !isMember(pod);
