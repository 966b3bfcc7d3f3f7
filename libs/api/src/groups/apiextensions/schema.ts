/** CustomResourceDefinitions. */
import { type Infer, anything, bool, bytes, int32, int64, list, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";
import { JSONSchemaProps, apiextensions } from "./json-schema-props.ts";

const ServiceReference = apiextensions("ServiceReference", {
  namespace: str(1).required(),
  name: str(2).required(),
  path: str(3).explicit(),
  port: int32(4).explicit(),
});

const WebhookClientConfig = apiextensions("WebhookClientConfig", {
  service: ref(1, ServiceReference),
  caBundle: bytes(2),
  url: str(3).explicit(),
});

const WebhookConversion = apiextensions("WebhookConversion", {
  clientConfig: ref(2, WebhookClientConfig),
  conversionReviewVersions: list(3, "string").required(),
});

const CustomResourceConversion = apiextensions("CustomResourceConversion", {
  strategy: str(1).oneOf("None", "Webhook").required(),
  webhook: ref(2, WebhookConversion),
});

export const CustomResourceDefinitionNames = apiextensions("CustomResourceDefinitionNames", {
  plural: str(1).required(),
  singular: str(2),
  shortNames: list(3, "string"),
  kind: str(4).required(),
  listKind: str(5),
  categories: list(6, "string"),
});
export interface CustomResourceDefinitionNames extends Infer<typeof CustomResourceDefinitionNames> {}

/** The schema is stored verbatim and compiled by api-machinery. */
const CustomResourceValidation = apiextensions("CustomResourceValidation", {
  openAPIV3Schema: anything(1).encodedAs(JSONSchemaProps),
});

export const CustomResourceSubresourceScale = apiextensions("CustomResourceSubresourceScale", {
  specReplicasPath: str(1).required(),
  statusReplicasPath: str(2).required(),
  labelSelectorPath: str(3).explicit(),
});
export interface CustomResourceSubresourceScale extends Infer<typeof CustomResourceSubresourceScale> {}

const CustomResourceSubresourceStatus = apiextensions("CustomResourceSubresourceStatus", {});

const CustomResourceSubresources = apiextensions("CustomResourceSubresources", {
  status: ref(1, CustomResourceSubresourceStatus),
  scale: ref(2, CustomResourceSubresourceScale),
});

export const CustomResourceColumnDefinition = apiextensions("CustomResourceColumnDefinition", {
  name: str(1).required(),
  type: str(2).required(),
  format: str(3),
  description: str(4),
  priority: int32(5),
  jsonPath: str(6).required(),
});
export interface CustomResourceColumnDefinition extends Infer<typeof CustomResourceColumnDefinition> {}

const SelectableField = apiextensions("SelectableField", { jsonPath: str(1).required() });

export const CustomResourceDefinitionVersion = apiextensions("CustomResourceDefinitionVersion", {
  name: str(1).required(),
  served: bool(2).required(),
  storage: bool(3).required(),
  schema: ref(4, CustomResourceValidation),
  subresources: ref(5, CustomResourceSubresources),
  additionalPrinterColumns: list(6, CustomResourceColumnDefinition),
  deprecated: bool(7),
  deprecationWarning: str(8).explicit(),
  selectableFields: list(9, SelectableField),
});
export interface CustomResourceDefinitionVersion extends Infer<typeof CustomResourceDefinitionVersion> {}

const CustomResourceDefinitionSpec = apiextensions("CustomResourceDefinitionSpec", {
  group: str(1).required(),
  names: ref(3, CustomResourceDefinitionNames).required(),
  scope: str(4).oneOf("Cluster", "Namespaced").required(),
  versions: list(7, CustomResourceDefinitionVersion).required(),
  conversion: ref(9, CustomResourceConversion),
  preserveUnknownFields: bool(10),
});

export const CustomResourceDefinitionCondition = apiextensions("CustomResourceDefinitionCondition", {
  type: str(1).required(),
  status: str(2).required(),
  lastTransitionTime: time(3),
  reason: str(4),
  message: str(5),
  observedGeneration: int64(6),
});
export interface CustomResourceDefinitionCondition extends Infer<typeof CustomResourceDefinitionCondition> {}

export const CustomResourceDefinitionStatus = apiextensions("CustomResourceDefinitionStatus", {
  conditions: list(1, CustomResourceDefinitionCondition).keyed("type"),
  acceptedNames: ref(2, CustomResourceDefinitionNames),
  storedVersions: list(3, "string"),
  observedGeneration: int64(4),
});
export interface CustomResourceDefinitionStatus extends Infer<typeof CustomResourceDefinitionStatus> {}

export const CustomResourceDefinition = apiextensions.kind("CustomResourceDefinition", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, CustomResourceDefinitionSpec).required(),
  status: ref(3, CustomResourceDefinitionStatus),
});
export interface CustomResourceDefinition extends Infer<typeof CustomResourceDefinition> {}
