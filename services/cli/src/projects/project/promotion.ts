/** `--images-from`: gives a project the images of another project's release. */
import { HEALTHREPORTS, type HealthReport } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { type Conversion, isPin } from "@trireme/compose";
import { pinnedImageName, projectOfImage } from "@trireme/contracts";
import { sentenceOf, verdictOf } from "@trireme/health";
import { type Commit, type ProjectRecord, releaseProgress, rollsBackOnErrors } from "@trireme/release";
import { printNote } from "../../kubectl/objects/output.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { plainLine } from "../../shared/colour.ts";
import { type CliError, cliError } from "../../shared/errors/problem.ts";
import { ImageApi } from "../images/image-api.ts";
import { readHistory } from "./history.ts";

type Target = Pick<Conversion, "name" | "builds" | "images">;

const isBuilt = ({ builds }: Target, image: string): boolean => builds.some((one) => one.image === image);

function refusal(from: string, reason: string): CliError {
  return cliError("conflict", plainLine(`cannot use the images of ${from}: ${reason}`), {
    fix: `first deploy this commit to ${from}, with all services, and see \`tri why ${from}\``,
  });
}

/** Returns the reference in `from` for each image name. Throws unless its release is good, and of this commit. Pure. */
export function testedImages(from: string, { project, revisions }: ProjectRecord, target: Target, { commit }: Commit) {
  const latest = revisions.at(-1);
  // An unreadable revision is missing from `revisions`.
  if (latest === undefined || project?.status?.revisions?.at(-1)?.digest !== latest.digest)
    throw refusal(from, "it has no release");
  if (
    releaseProgress(project, project) !== "finished" ||
    project.status.phase !== "Succeeded" ||
    latest.outcome !== "good"
  )
    throw refusal(from, "its last release has not succeeded");
  // A commit that changes nothing adds no revision.
  const released = project.spec.cause === "apply" ? project.spec.commit : latest.commit;
  if (released !== commit)
    throw refusal(from, `it runs the commit ${released ?? "(none)"}, but this folder has ${commit ?? "(none)"}`);
  const references = new Map<string, string>();
  for (const { image, service } of target.images) {
    const pin = latest.version.pins?.[service];
    if (!isPin(pin) || project.spec.skipServices?.includes(service))
      throw refusal(from, `its last release lacks the service ${service}`);
    const isOther = pin.image !== image && !isBuilt(target, image);
    if (isOther || (references.get(image) ?? pin.reference) !== pin.reference)
      throw refusal(from, `its service ${service} has the image ${pin.image}, not ${image}`);
    references.set(image, pin.reference);
  }
  return references;
}

/** Like {@link testedImages}, and also throws if `from` is down, or has opted in to a verdict of its visitors. Changes nothing. */
export async function readTestedImages(client: ApiClient, from: string, target: Target, commit: Commit) {
  const record = await ignoreForbidden(readHistory(client, from));
  if (record === undefined)
    throw cliError("forbidden", `this user may not read the images of ${from}`, {
      fix: `use one from \`tri user add NAME --project ${target.name} --images-from ${from}\``,
    });
  const references = testedImages(from, record, target, commit);
  const { items } = await client.resource<HealthReport>(HEALTHREPORTS, from).list();
  const { state, problems } = verdictOf(items);
  const problem = problems.find(
    ({ id }) => state === "Down" || items.some(({ probation }) => probation?.alert?.id === id),
  );
  if (problem === undefined) return references;
  const sentence = sentenceOf(problem, Date.now());
  if (state === "Down" || rollsBackOnErrors(record.revisions.at(-1)!.version.objects)) throw refusal(from, sentence);
  printNote(plainLine(`warning: ${sentence}`));
  return references;
}

/** Copies the tested images that no registry has. Returns the reference in the target for each image name. */
export async function promoteImages(client: ApiClient, from: string, target: Target, commit: Commit) {
  const references = await readTestedImages(client, from, target, commit);
  const api = new ImageApi(client, target.name);
  for (const [image, source] of references) {
    if (projectOfImage(source) !== from) continue;
    const pinned = pinnedImageName(target.name, image, source.slice(source.lastIndexOf("sha256.")));
    await api.copy(source, pinned);
    // Otherwise, a later --no-build would return to an older build.
    if (isBuilt(target, image)) await api.copy(source, image);
    references.set(image, pinned);
  }
  return references;
}
