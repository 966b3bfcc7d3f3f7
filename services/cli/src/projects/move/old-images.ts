import { type InspectRequest, type Inspection, isBuiltInImage, referenceOf } from "@trireme/contracts";
import type { Progress } from "../../shared/progress.ts";
import type { ImageApi } from "../images/image-api.ts";
import { pushArchive } from "../images/push-archive.ts";
import { withSource } from "../images/sources.ts";
import { type DockerContainer, docker } from "../volumes/docker.ts";

const isFound = ({ status }: Inspection): boolean => status === "found" || status === "unchanged";
const repositoryOf = (image: string): string => referenceOf(image.split("@")[0]!).replace(/:[^:/]+$/, "");

/**
 * Inspects the version of an image that a container runs, since its tag may have moved to one that cannot read the
 * data. Pushes the engine's image if the cluster cannot get it.
 */
export async function inspectAsRunning(
  api: ImageApi,
  request: InspectRequest,
  { imageId }: DockerContainer,
  progress: Progress,
): Promise<Inspection> {
  const { image } = request;
  if (image.includes("@") || isBuiltInImage(image)) return api.inspect(request, progress);
  const digests = JSON.parse(await docker(["image", "inspect", "--format={{json .RepoDigests}}", imageId])) as string[];
  const digest = digests.find((one) => repositoryOf(one) === repositoryOf(image))?.split("@")[1];
  const pulled = await api.inspect(digest ? { ...request, image: `${image}@${digest}` } : request, progress);
  if (isFound(pulled) || request.dryRun) return pulled;
  progress.note(`pushing ${image} from Docker, since the cluster cannot pull the version that runs there`);
  const { architectures } = await api.list();
  await withSource(imageId, ({ path }) =>
    pushArchive(path, image, { architectures, push: (one, name) => api.push(one, [name], progress) }, () => {}),
  );
  return api.inspect(request, progress);
}
