/**
 * The protobuf form of a CustomResourceDefinition's schema. In JSON the schema is stored verbatim, and checked by
 * api-machinery.
 */
import {
  type Field,
  type Message,
  type Presence,
  anything,
  bool,
  double,
  int64,
  list,
  map,
  packageOf,
  ref,
  str,
} from "../../schema/message.ts";
import { isObject } from "../../values/json.ts";

export const apiextensions = packageOf(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1",
  "apiextensions.k8s.io",
  "v1",
);

/** Filled below, since the message refers to itself. */
const keywords: Record<string, Field<unknown, Presence>> = {};

export const JSONSchemaProps: Message = apiextensions("JSONSchemaProps", keywords);

/** Declares a message whose JSON is either a schema or the list in its second field. */
function schemaOrList(name: string, items: Message | "string"): Message {
  return {
    ...apiextensions(name, { schema: ref(1, JSONSchemaProps), items: list(2, items) }),
    json: {
      marshal: (fields) => fields["items"] ?? fields["schema"],
      unmarshal: (value) => (Array.isArray(value) ? { items: value } : { schema: value }),
    },
  };
}

const JSONSchemaPropsOrBool: Message = {
  ...apiextensions("JSONSchemaPropsOrBool", { allows: bool(1), schema: ref(2, JSONSchemaProps) }),
  json: {
    marshal: (fields) => fields["schema"] ?? fields["allows"] === true,
    unmarshal: (value) => (isObject(value) ? { allows: true, schema: value } : { allows: value }),
  },
};

const ExternalDocumentation = apiextensions("ExternalDocumentation", { description: str(1), url: str(2) });

const ValidationRule = apiextensions("ValidationRule", {
  rule: str(1).required(),
  message: str(2),
  messageExpression: str(3),
  reason: str(4).explicit(),
  fieldPath: str(5),
  optionalOldSelf: bool(6).explicit(),
});

Object.assign(keywords, {
  id: str(1),
  $schema: str(2),
  $ref: str(3).explicit(),
  description: str(4),
  type: str(5),
  format: str(6),
  title: str(7),
  default: anything(8).explicit(),
  maximum: double(9).explicit(),
  exclusiveMaximum: bool(10),
  minimum: double(11).explicit(),
  exclusiveMinimum: bool(12),
  maxLength: int64(13).explicit(),
  minLength: int64(14).explicit(),
  pattern: str(15),
  maxItems: int64(16).explicit(),
  minItems: int64(17).explicit(),
  uniqueItems: bool(18),
  multipleOf: double(19).explicit(),
  enum: list(20, "any"),
  maxProperties: int64(21).explicit(),
  minProperties: int64(22).explicit(),
  required: list(23, "string"),
  items: ref(24, schemaOrList("JSONSchemaPropsOrArray", JSONSchemaProps)),
  allOf: list(25, JSONSchemaProps),
  oneOf: list(26, JSONSchemaProps),
  anyOf: list(27, JSONSchemaProps),
  not: ref(28, JSONSchemaProps),
  properties: map(29, JSONSchemaProps),
  additionalProperties: ref(30, JSONSchemaPropsOrBool).explicit(),
  patternProperties: map(31, JSONSchemaProps),
  dependencies: map(32, schemaOrList("JSONSchemaPropsOrStringArray", "string")),
  additionalItems: ref(33, JSONSchemaPropsOrBool).explicit(),
  definitions: map(34, JSONSchemaProps),
  externalDocs: ref(35, ExternalDocumentation),
  example: anything(36).explicit(),
  nullable: bool(37),
  "x-kubernetes-preserve-unknown-fields": bool(38).explicit(),
  "x-kubernetes-embedded-resource": bool(39),
  "x-kubernetes-int-or-string": bool(40),
  "x-kubernetes-list-map-keys": list(41, "string"),
  "x-kubernetes-list-type": str(42).explicit(),
  "x-kubernetes-map-type": str(43).explicit(),
  "x-kubernetes-validations": list(44, ValidationRule),
});
