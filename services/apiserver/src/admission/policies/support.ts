import { TriremeError } from "@trireme/base";
import { serverOlderThan } from "../../auth/node/host-records.ts";
import type { AdmissionPlugin } from "../plugin.ts";
import { MUTATING } from "./applications.ts";

/** The first storage format of a server that enforces MutatingAdmissionPolicies. */
const SERVER_FORMAT = 6;

/** Rejects new mutating policies and bindings while a server would admit objects without them. */
export const mutatingPolicySupport: AdmissionPlugin = {
  name: "MutatingPolicySupport",
  appliesTo: ({ resource, old }) =>
    old === undefined && (resource === MUTATING.policies || resource === MUTATING.bindings),
  validate({ cluster }) {
    const server = serverOlderThan(SERVER_FORMAT, (...where) => cluster.list(...where));
    if (server === undefined) return [];
    throw new TriremeError("Conflict", `server "${server}" runs a release without MutatingAdmissionPolicies`, {
      fix: "run `tri upgrade` on it, or remove it",
    });
  },
};
