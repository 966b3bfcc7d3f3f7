import { AGENT_LEVEL, type KubeObject, NODES, type PushedImage, type Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { pushedImageKey } from "@trireme/client";
import { serverOlderThan } from "../auth/node/host-records.ts";
import { forbidden } from "../registry/errors.ts";
import type { AdmissionPlugin } from "./plugin.ts";

/** The first storage format of a server, and the first level of an agent, that read PushedImages. */
const READS_PUSHED_IMAGES = { server: 5, agent: 4 };

export const isImageResource = ({ group, resource }: Resource): boolean =>
  group === "trireme.dev" && resource === "pushedimages";

/**
 * Returns the name of a server or node below these levels, whether it is running or not. By default, that is a machine
 * that reads only the ConfigMap of 0.3.0.
 */
export function oldMemberIn(
  list: (resource: Resource, namespace?: string) => Iterable<KubeObject>,
  levels = READS_PUSHED_IMAGES,
): string | undefined {
  // A Node without a level has no agent.
  const node = [...list(NODES as Resource)].find(
    ({ metadata }) => Number(metadata.annotations?.[AGENT_LEVEL]) < levels.agent,
  );
  return serverOlderThan(levels.server, list) ?? node?.metadata.name;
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
