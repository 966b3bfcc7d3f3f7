/** The homes of a namespace are the nodes of its pods with volumes, whose successors run nowhere else. Pure. */
import type { Node, Pod } from "@trireme/api";

export function homesAmong(nodes: readonly Node[], pods: readonly Pod[]): Node[] {
  const tied = pods.filter(({ spec }) => spec.volumes?.some((volume) => volume.persistentVolumeClaim));
  const names = new Set(tied.map(({ spec }) => spec.nodeName));
  return nodes.filter(({ metadata }) => names.has(metadata.name));
}

export const homesFirst = (nodes: readonly Node[], pods: readonly Pod[]): Node[] => [
  ...new Set([...homesAmong(nodes, pods), ...nodes]),
];
