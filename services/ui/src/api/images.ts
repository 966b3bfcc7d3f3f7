/** The image API of a project. */
import { TriremeError } from "@trireme/base";
import { IMAGE_API_PATH, type InspectRequest, type Inspection, type ProjectImageList } from "@trireme/contracts";
import type { PinOptions } from "@trireme/release";
import { request } from "./http.ts";

/** Longer than the timeout of an apiserver, whose error is the more precise one. */
const INSPECT_REQUEST_MS = 70_000;
/** Maximum duration of an inspection, which may pull the image. */
const INSPECT_MS = 3_600_000;

/** Returns the images of a namespace, and a function that inspects one. */
export async function readImages(
  namespace: string,
  report: (step: string) => void = () => {},
): Promise<Pick<PinOptions, "inspect" | "list">> {
  const post = <T>(operation: string, body?: InspectRequest): Promise<T> =>
    request(`${IMAGE_API_PATH}/${operation}`, {
      method: "POST",
      query: { namespace },
      body,
      timeoutMs: INSPECT_REQUEST_MS,
    });
  const inspect = async (body: InspectRequest): Promise<Inspection> => {
    report(`Inspecting ${body.image}`);
    for (const deadline = performance.now() + INSPECT_MS; performance.now() < deadline;) {
      const result = await post<Inspection>("inspect", body);
      if (result.status !== "pending") return result;
      report(`${body.image}: ${result.message}`);
    }
    throw new TriremeError("Timeout", `timed out pulling ${body.image}`);
  };
  return { inspect, list: await post<ProjectImageList>("list") };
}
