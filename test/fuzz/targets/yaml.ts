import { errorFrom } from "@trireme/base";
import { readDocuments } from "../../../services/apiserver/src/yaml/read-documents.ts";
import { create } from "../api.ts";
import { YAML_TEXTS } from "../examples.ts";

export const seeds = [...YAML_TEXTS, "a: &a [*a]", "a: &a {b: !!binary YQ==}\nc: {<<: *a, ? [d]: !!set {e}}"];

export const run = (data: Buffer) => create(() => parse(data.toString()));

/** Does the work of the YAML process, whose coverage the fuzzer cannot see. */
function parse(text: string): unknown {
  try {
    return JSON.parse(JSON.stringify(readDocuments(text)))[0]?.value;
  } catch (thrown) {
    throw errorFrom(thrown, "BadRequest");
  }
}
