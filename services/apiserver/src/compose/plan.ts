import type { Project, ProjectSpec } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Compose } from "@trireme/proto/trireme/api/v1/deploy";
import type { ProjectImages } from "../http/images/project-images.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Caller } from "../request/request.ts";

export interface ComposeParts {
  readonly pipeline: RequestPipeline;
  readonly images: Pick<ProjectImages, "inspect" | "list">;
}

/** The call for which a compose file is planned. */
export interface ComposeCall {
  readonly caller: Caller;
  /** Ends the plan, or a submission that has not written its Project yet. */
  readonly signal: AbortSignal;
  /** Yields to other callers. */
  turn(): Promise<void> | undefined;
}

export interface ComposeRequest {
  readonly namespace: string;
  readonly compose: Compose;
  /** A dry run pins no image, and must not be submitted. */
  readonly dryRun: boolean;
  /** Receives the steps that take long, such as the pull of an image. */
  readonly report?: (message: string) => void;
}

export interface ComposePlan {
  /** One line for each change, as `tri plan` prints it. */
  readonly changes: string[];
  readonly warnings: string[];
  /**
   * Creates the namespace and the new volumes, stores the version, and replaces the spec of the Project. `spec`
   * overrides fields such as `requestID` and `timeoutSeconds`. The release then needs no client.
   */
  submit(spec: Partial<ProjectSpec>): Promise<Project>;
}

/** Plans the release of a compose project as `tri up` does, with the caller's rights. Changes no object. */
export async function planCompose(
  _parts: ComposeParts,
  _call: ComposeCall,
  _request: ComposeRequest,
): Promise<ComposePlan> {
  throw new TriremeError("MethodNotAllowed", "this server cannot deploy a compose file");
}
