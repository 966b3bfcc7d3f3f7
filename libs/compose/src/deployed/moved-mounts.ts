import { leftOutServices } from "../convert/proxies/detect.ts";
import { boundPath, isNodePath, targetOf } from "../convert/storage/bind-sources.ts";
import type { Project } from "../load/load.ts";

/**
 * Whether the compose file lets the cluster keep the data of a mount that Docker's container of a service has. That
 * excludes the services that are left out, and paths of the machine itself, such as Docker's socket.
 */
export function isMovedMount(
  project: Project,
  service: string,
  { target, type }: { readonly target: string; readonly type: string },
): boolean {
  const source = project.services.get(service);
  if (source === undefined || leftOutServices(project).has(service)) return false;
  const mount = source.list("volumes").findLast((one) => targetOf(one) === target);
  const path = mount && boundPath({ project }, mount);
  // The file does not list the VOLUMEs of an image.
  return path === undefined ? type === "volume" : !isNodePath({ project }, { source }, path);
}
