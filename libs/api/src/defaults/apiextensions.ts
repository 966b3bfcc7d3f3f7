import type { CustomResourceDefinition } from "../schema/apiextensions.ts";

export function defaultDefinition({ spec }: CustomResourceDefinition): void {
  if (spec?.names === undefined) return;
  const { names } = spec;
  if (!names.singular) names.singular = (names.kind ?? "").toLowerCase();
  if (!names.listKind && names.kind) names.listKind = `${names.kind}List`;
  spec.conversion ??= { strategy: "None" };
  const { webhook } = spec.conversion;
  if (webhook?.clientConfig?.service !== undefined) webhook.clientConfig.service.port ??= 443;
}
