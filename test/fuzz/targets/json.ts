import { parseBody } from "../../../services/apiserver/src/http/body.ts";
import { create } from "../api.ts";
import { documentOf, editSeeds } from "../edits.ts";
import { OBJECTS } from "../examples.ts";

export const seeds = [...editSeeds(OBJECTS), ...OBJECTS.map(({ value }) => JSON.stringify(value))];

export const run = (data: Buffer) => create(() => parseBody(documentOf(data, OBJECTS), "application/json"));
