/** Validation compiles schemas, so it is in `custom-resources/` of api-machinery. */
import { behavior } from "../../behavior/behavior.ts";
import { CREATED_AT, NAME, printer } from "../../behavior/column.ts";
import { CUSTOMRESOURCEDEFINITIONS } from "./resources.ts";
import type { CustomResourceDefinition } from "./schema.ts";

function defaultDefinition({ spec }: CustomResourceDefinition): void {
  if (spec?.names === undefined) return;
  const { names } = spec;
  if (!names.singular) names.singular = (names.kind ?? "").toLowerCase();
  if (!names.listKind && names.kind) names.listKind = `${names.kind}List`;
  spec.conversion ??= { strategy: "None" };
  const { webhook } = spec.conversion;
  if (webhook?.clientConfig?.service !== undefined) webhook.clientConfig.service.port ??= 443;
}

const definitionPrinter = printer([NAME, CREATED_AT]);

export const APIEXTENSIONS_BEHAVIORS = [
  behavior(CUSTOMRESOURCEDEFINITIONS, { defaults: defaultDefinition, printer: definitionPrinter }),
];
