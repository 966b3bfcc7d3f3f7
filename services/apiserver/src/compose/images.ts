import type { Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IMAGES_RESOURCE, type InspectRequest, type Inspection, type ProjectImageList } from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import type { ProjectImages, ProjectRequest } from "../http/images/project-images.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Caller } from "../request/request.ts";
import { type Settled, settle, unwrap } from "./reads.ts";

/** Number of concurrent inspections, as many as a node pulls at once. */
const PARALLEL = 3;
/** Maximum duration of an inspection, which may pull the image. */
const INSPECT_MS = 3_600_000;

export interface ImageParts {
  readonly pipeline: RequestPipeline;
  readonly images: Pick<ProjectImages, "inspect" | "list">;
}

/**
 * The image API of one namespace for one plan, with the caller's rights. A pull must not hold the planner, so
 * a new inspection is `pending` at once. It runs in {@link inspectWanted}, and the plan is then made again.
 */
export class PlanImages {
  private readonly parts: ImageParts;
  private readonly caller: Caller;
  private readonly request: ProjectRequest;
  /** Both are keyed by the JSON of the request. */
  private readonly wanted = new Map<string, InspectRequest>();
  private readonly results = new Map<string, Settled<Inspection>>();

  constructor(parts: ImageParts, caller: Caller, request: ProjectRequest) {
    this.parts = parts;
    this.caller = caller;
    this.request = request;
  }

  get isComplete(): boolean {
    return this.wanted.size === 0;
  }

  list(): Promise<ProjectImageList> {
    return this.run("list", "list", () => this.parts.images.list(this.request));
  }

  async inspect(image: InspectRequest): Promise<Inspection> {
    const key = JSON.stringify(image);
    const result = this.results.get(key);
    if (result !== undefined) return unwrap(result);
    this.wanted.set(key, image);
    return { status: "pending", message: "not inspected yet" };
  }

  async inspectWanted(report: (message: string) => void): Promise<void> {
    const slots = new Shares({ total: PARALLEL });
    const inspections = [...this.wanted].map(async ([key, image]) => {
      const inspect = (): Promise<Inspection> => this.run("create", "inspect", () => this.awaitPull(image, report));
      this.results.set(key, await settle(slots.run("", inspect, this.request.signal)));
    });
    this.wanted.clear();
    await Promise.all(inspections);
  }

  /** A node responds with `pending` after 5 s. */
  private async awaitPull(image: InspectRequest, report: (message: string) => void): Promise<Inspection> {
    for (const deadline = performance.now() + INSPECT_MS; performance.now() < deadline;) {
      this.request.signal.throwIfAborted();
      const result = await this.parts.images.inspect(this.request, image);
      if (result.status !== "pending") return result;
      report(`${image.image}: ${result.message}`);
    }
    throw new TriremeError("Timeout", `timed out pulling ${image.image}`);
  }

  /** Authorizes and audits an operation like its route in `http/images`. */
  private async run<T>(verb: string, subresource: string, act: () => Promise<T>): Promise<T> {
    const { namespace } = this.request;
    const audit = this.caller.audit?.(verb, { resource: IMAGES_RESOURCE as Resource, namespace, subresource });
    try {
      await this.parts.pipeline.access.authorizeAttributes(this.caller, { ...IMAGES_RESOURCE, verb, namespace });
      const result = await act();
      audit?.completed(200);
      return result;
    } catch (thrown) {
      audit?.failed(thrown);
      throw thrown;
    }
  }
}
