/** Generated node lists for property tests. For tests only. */
import type { Node } from "@trireme/api";
import * as fc from "fast-check";

const nodes = fc.tuple(fc.nat(3), fc.nat(1), fc.constantFrom("True", "Unknown")).map(([id, subnet, status]): Node => ({
  metadata: { name: `n${id}` },
  status: {
    addresses: [{ type: "InternalIP", address: `10.0.${subnet}.${id + 1}` }],
    conditions: [{ type: "Ready", status }],
  },
}));

/** Successive node lists, in which nodes join, leave, and change their address or readiness. */
export const nodeHistories = fc.array(
  fc.uniqueArray(nodes, { selector: ({ metadata }) => metadata.name, maxLength: 4 }),
  { maxLength: 6 },
);
