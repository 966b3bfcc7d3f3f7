import {
  CustomResourceColumnDefinition,
  CustomResourceDefinition,
  CustomResourceDefinitionNames,
  CustomResourceDefinitionStatus,
  CustomResourceDefinitionVersion,
  CustomResourceSubresourceScale,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

export const APIEXTENSIONS_TEXTS: readonly Text[] = [
  text(
    CustomResourceDefinition,
    "Defines a resource whose objects the API stores and validates. Its name is <plural>.<group>.",
  ),
  text(CustomResourceDefinitionNames, "Names of a custom resource.", {
    plural: "Plural name in API paths, in lower case.",
    singular: "Singular name. Default: the kind in lower case.",
    shortNames: "Short names, such as `po` for pods.",
    kind: "Kind of the objects in CamelCase.",
    listKind: "Kind of lists. Default: the kind followed by List.",
    categories: "Groups of resources, such as `all`.",
  }),
  text(CustomResourceDefinitionVersion, "Version of a custom resource.", {
    name: "Name of the version, such as v1beta1.",
    served: "Whether the API serves the version.",
    storage: "Whether objects are stored in this version. Must be true for exactly one version.",
    schema: "Schema of the objects.",
    subresources: "Subresources of the objects: status and scale.",
    additionalPrinterColumns: "Columns of `kubectl get`. Default: the age.",
    deprecated: "Whether clients receive a warning.",
    deprecationWarning: "Text of the warning.",
    selectableFields: "Fields that field selectors support.",
  }),
  text(CustomResourceColumnDefinition, "Column of `kubectl get`.", {
    name: "Heading of the column.",
    type: "Type of the values: integer, number, string, boolean or date.",
    format: "OpenAPI format of the values.",
    description: "Description of the column.",
    priority: "Columns with a priority above 0 are displayed with `-o wide`.",
    jsonPath: "JSON path of the value, such as .spec.replicas.",
  }),
  text(CustomResourceSubresourceScale, "Paths of the fields in the scale subresource.", {
    specReplicasPath: "JSON path of the desired replicas, below .spec.",
    statusReplicasPath: "JSON path of the observed replicas, below .status.",
    labelSelectorPath: "JSON path of the serialized label selector of the pods.",
  }),
  text(CustomResourceDefinitionStatus, "Observed state of a definition.", {
    acceptedNames: "Names in use. They differ from the desired ones if another definition uses those.",
    storedVersions: "Versions in which objects were ever stored.",
  }),
];
