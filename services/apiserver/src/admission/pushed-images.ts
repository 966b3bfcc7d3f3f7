import { AGENT_LEVEL, type KubeObject, NODES, type PushedImage, type Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { pushedImageKey } from "@trireme/client";
import { serverOlderThan } from "../auth/node/host-records.ts";
import { forbidden } from "../registry/errors.ts";
import type { AdmissionPlugin } from "./plugin.ts";

/** The first storage format of a server, and the first level of an agent, that read PushedImages. */
const SERVER_FORMAT = 5;
const AGENT_READS = 4;

export const isImageResource = ({ group, resource }: Resource): boolean =>
  group === "trireme.dev" && resource === "pushedimages";

/** Returns the name of a server or node that reads only the ConfigMap of 0.3.0, whether it is running or not. */
export function oldMemberIn(
  list: (resource: Resource, namespace?: string) => Iterable<KubeObject>,
): string | undefined {
  // A Node without a level has no agent.
  const node = [...list(NODES as Resource)].find(
    ({ metadata }) => Number(metadata.annotations?.[AGENT_LEVEL]) < AGENT_READS,
  );
  return serverOlderThan(SERVER_FORMAT, list) ?? node?.metadata.name;
}

/** Permits one object for each image, and no new one that a member of the cluster would overlook. */
export const pushedImages: AdmissionPlugin = {
  name: "PushedImages",
  appliesTo: ({ resource }) => isImageResource(resource),
  validate({ cluster, object, old, resource }) {
    const { metadata, spec } = object as PushedImage;
    const name = pushedImageKey(spec.image);
    if (metadata.name !== name)
      throw forbidden(resource, metadata.name, `the object of ${spec.image} must be named ${name}`);
    const member = old === undefined ? oldMemberIn((...where) => cluster.list(...where)) : undefined;
    if (member === undefined) return [];
    throw new TriremeError("Conflict", `machine "${member}" runs a release that does not read PushedImages`, {
      fix: "run `tri upgrade` on it, or remove it",
    });
  },
};
