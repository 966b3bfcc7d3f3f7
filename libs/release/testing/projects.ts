import type { KubeObject, PersistentVolumeClaim } from "@trireme/api";
import { type Conversion, convert, loadProject } from "@trireme/compose";
import { COMPOSE_MANAGER } from "@trireme/contracts";
import { type Deployed, fileRequest } from "../src/plan.ts";
import { storedForm } from "../src/revisions.ts";

export const NOTHING: Deployed = { project: undefined, revisions: [], members: [], claims: [], warnings: [] };

/** Converts the compose file of the project `shop`. */
export function converted(text: string): Conversion {
  const file = { type: "file", bytes: text.length, mode: 0o644, uid: 0, gid: 0 } as const;
  const paths: [string] = ["/shop/compose.yaml"];
  const stat = (path: string) => (paths.includes(path) ? file : undefined);
  const files = { read: () => new TextEncoder().encode(text), list: () => [], stat };
  return convert(loadProject({ paths, environment: new Map(), files }), { target: "trireme" });
}

/** Returns a compose file with these services, which may mount the volume `data`. */
export const fileOf = (services: string): string => `{services: {${services}}, volumes: {data: {}}}`;

/** Returns the project after the first release of a compose file. */
export function running(text: string, claimAnnotations = {}): Deployed {
  const version = storedForm(fileRequest(NOTHING, converted(text), { pins: new Map(), report: "", spec: {} }).version);
  const members = structuredClone(version.objects);
  for (const { metadata } of members) metadata.managedFields = [{ manager: COMPOSE_MANAGER }];
  const claims = members.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
  for (const { metadata } of claims) metadata.annotations = { ...metadata.annotations, ...claimAnnotations };
  const revisions = [{ revision: 1, secretName: "", digest: "", time: "", cause: "", version }];
  return { ...NOTHING, members, claims, revisions };
}

/** Returns an object of the namespace `shop`. */
export function objectOf(kind: string, name: string, spec?: object, metadata = {}): KubeObject {
  const group = /Job$/.test(kind) ? "batch/" : /^Deployment$|Set$/.test(kind) ? "apps/" : "";
  const identity = { apiVersion: `${group}v1`, kind, metadata: { name, namespace: "shop", ...metadata } };
  return spec ? ({ ...identity, spec } as KubeObject) : identity;
}

/** Returns the spec of a pod that mounts a claim. */
export const mounting = (claimName: string, readOnly = false) => ({
  containers: [{ name: "c", image: "app", volumeMounts: [{ name: "v", mountPath: "/data", readOnly }] }],
  volumes: [{ name: "v", persistentVolumeClaim: { claimName } }],
});
