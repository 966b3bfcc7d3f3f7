import type { ProjectSpec } from "@trireme/api";
import type { ConvertOptions, Pin } from "@trireme/compose";
import { COPY_CONFIRMED, type CopyMark } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Stored, fakeApi } from "../../testing/fake-api.ts";
import { converted, fileOf, objectOf, running } from "../../testing/projects.ts";
import { storeOf } from "../store.ts";
import { prepareRequest, readDestination } from "./request.ts";

const FILE = fileOf("web: {image: a}, db: {image: b}");
const pinOf = (image: string, reference = image): Pin => ({ image, reference, architectures: [], config: {} });

interface Situation {
  readonly spec?: ProjectSpec;
  readonly pulled?: string;
  readonly copy?: CopyMark;
  readonly stored?: Stored;
  readonly isAdministrator?: boolean;
}

/** Prepares the file that is running. Returns what its second conversion has received. */
async function prepare({ copy, isAdministrator, pulled, spec = {}, stored }: Situation) {
  const { api } = fakeApi(stored, () => ({ status: { allowed: isAdministrator } }));
  const deployed = running(FILE);
  Object.assign(deployed.revisions[0]!.version, { pins: { web: pinOf("a"), db: pinOf("b") }, checksumKey: "old" });
  const draft = converted(FILE);
  const notes: string[] = [];
  let known: Omit<ConvertOptions, "target"> = {};
  const { request } = await prepareRequest(
    api,
    { store: storeOf(api, "shop"), deployed, copy, classes: [] },
    {
      draft,
      convert(given) {
        known = given;
        return draft;
      },
      resolveImages: async ({ images }) => new Map(images.map((one) => [one, pinOf(one.image, pulled)])),
      spec,
      newKey: "new",
      note: (text) => notes.push(text),
    },
  );
  return { request, known, notes, isReadAgain: request.deployed.members !== deployed.members };
}

it("converts with the project's checksum key, and keeps the image and the volumes of a skipped service", async () => {
  const { known, notes, request } = await prepare({ spec: { skipServices: ["db"] } });
  expect(known).toMatchObject({ checksumKey: "old", storage: { kept: ["db"], switched: ["db"] } });
  expect(new Set(known.images!.keys())).toEqual(new Set(["web", "db"]));
  expect([request.version.report, notes]).toEqual([expect.stringMatching(/^[\da-f]{16}$/), []]);
});

it("reads the members again only after a new image, which may have taken minutes", async () => {
  expect([(await prepare({})).isReadAgain, (await prepare({ pulled: "new" })).isReadAgain]).toEqual([false, true]);
});

it("refuses a copy to an administrator until it is confirmed, and tells each user whose copy it is", async () => {
  const copy = { name: "shop", source: "blog", uid: "1", allow: [], verify: false };
  await expect(prepare({ copy, isAdministrator: true })).rejects.toMatchObject({ problems: [{ id: "conflict" }] });
  const metadata = { namespace: "blog", uid: "1", annotations: { [COPY_CONFIRMED]: "true" } };
  const stored = { projectclones: [objectOf("ProjectClone", "shop", {}, metadata)] };
  for (const situation of [{ copy }, { copy, isAdministrator: true, stored }])
    expect((await prepare(situation)).notes[0]).toMatch(/^shop is a temporary copy of blog/);
});

it("reads a destination without the right to read classes or the namespace", async () => {
  const { api } = fakeApi({ storageclasses: "Forbidden", namespaces: "Forbidden" });
  expect(await readDestination(api, storeOf(api, "shop"))).toMatchObject({ classes: undefined, copy: undefined });
});
