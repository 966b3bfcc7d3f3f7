/**
 * Options for `exec`, `attach` and `portforward`, sent as query parameters of the upgrade request, and for `proxy`,
 * taken from the URL path after the subresource name.
 */
import { type Infer, bool, list, packageOf, str } from "../../../schema/message.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const PodExecOptions = core.kind("PodExecOptions", {
  stdin: bool(1),
  stdout: bool(2),
  stderr: bool(3),
  tty: bool(4),
  container: str(5),
  command: list(6, "string").required(),
});
export interface PodExecOptions extends Infer<typeof PodExecOptions> {}

export const PodAttachOptions = core.kind("PodAttachOptions", {
  stdin: bool(1),
  stdout: bool(2),
  stderr: bool(3),
  tty: bool(4),
  container: str(5),
});
export interface PodAttachOptions extends Infer<typeof PodAttachOptions> {}

export const PodPortForwardOptions = core.kind("PodPortForwardOptions", {
  ports: list(1, "int32"),
});
export interface PodPortForwardOptions extends Infer<typeof PodPortForwardOptions> {}

export const PodProxyOptions = core.kind("PodProxyOptions", { path: str(1) });
export const ServiceProxyOptions = core.kind("ServiceProxyOptions", { path: str(1) });
export const NodeProxyOptions = core.kind("NodeProxyOptions", { path: str(1) });
