/** An input is the number of a stored object, the type of the patch and the subresource, and then the patch. */
import { parseBody } from "../../../services/apiserver/src/http/body.ts";
import type { NamedTarget } from "../../../services/apiserver/src/request/request.ts";
import { ADMIN } from "../../../services/apiserver/testing/fixture.ts";
import { pipeline, render, targetOf } from "../api.ts";
import { type Sample, documentOf, editSeeds } from "../edits.ts";
import { OBJECTS } from "../examples.ts";
import { unlessRejected } from "../target.ts";

const TYPES = ["merge", "strategic", "apply", "json"] as const;

const OPERATIONS = [
  { op: "add", path: "/metadata/finalizers", value: ["a/b"] },
  { op: "copy", from: "/metadata/finalizers/0", path: "/metadata/finalizers/-" },
  { op: "test", path: "/metadata/finalizers/1", value: "a/b" },
  { op: "move", from: "/metadata/finalizers", path: "/a~1b" },
  { op: "replace", path: "/a~1b/0", value: {} },
  { op: "remove", path: "/a~1b" },
];
const DIRECTIVES = {
  metadata: { "$deleteFromPrimitiveList/finalizers": ["a"], labels: { $patch: "replace" } },
  spec: {
    "$setElementOrder/containers": [{ name: "a" }],
    containers: [{ name: "b", $patch: "delete" }],
    volumes: [{ name: "a", $retainKeys: ["name", "emptyDir"], emptyDir: {} }],
  },
};

const stored: { target: NamedTarget; samples: Sample[] }[] = [];
// A webhook, policy or quota would reject the other requests.
for (const { value, template } of OBJECTS.filter((one) => !/Webhook|PolicyBinding|Quota/.test(one.value.kind!))) {
  const target = targetOf(value);
  if (!target.resource.verbs.includes("patch")) continue;
  const created = await unlessRejected(() => pipeline.create(ADMIN, target, value, {}));
  if (created === undefined) continue;
  const { name, managedFields } = created.object.metadata;
  const others = [DIRECTIVES, { metadata: { managedFields } }, OPERATIONS].map((patch) => ({ value: patch }));
  stored.push({ target: { ...target, name }, samples: [{ value, template }, ...others] });
}

export const seeds = [
  ...stored.flatMap(({ samples }, i) => editSeeds(samples).map((edits, n) => Buffer.from([i, n, ...edits]))),
  `\0\x01${JSON.stringify(DIRECTIVES)}`,
  `\0\x03${JSON.stringify(OPERATIONS)}`,
];

export function run(data: Buffer): Promise<void> {
  const [index = 0, mode = 0] = data;
  const { target, samples } = stored[index % stored.length]!;
  const subresource = target.resource.subresources.filter(({ verbs }) => verbs.includes("patch"))[3 - (mode >> 6)]
    ?.name;
  return unlessRejected(async () => {
    const body = parseBody(documentOf(data.subarray(2), samples), "application/json");
    const type = TYPES[mode % TYPES.length]!;
    const options = { type, body, force: type === "apply", fieldManager: "fuzz", dryRun: true };
    const written = await pipeline.patch(ADMIN, { ...target, subresource }, options);
    if (subresource !== "scale") render(target, written);
  });
}
