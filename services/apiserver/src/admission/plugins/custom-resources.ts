import { CUSTOMRESOURCEDEFINITIONS, type CustomResourceDefinition, type Resource } from "@trireme/api";
import { unknownSchemaFields } from "@trireme/api-machinery";
import { TriremeError } from "@trireme/base";
import type { AdmissionPlugin } from "../plugin.ts";

/**
 * Rejects creating custom resources while their CRD is terminating. The write is conditional on the CRD's revision, so
 * no object can outlive the CRD.
 */
export const customResources: AdmissionPlugin = {
  name: "CustomResources",
  appliesTo: ({ resource, old }) => resource.custom !== undefined && old === undefined,
  validate({ resource, cluster }) {
    const definition = cluster.get(CUSTOMRESOURCEDEFINITIONS as Resource, undefined, resource.custom!.definition);
    if (definition !== undefined && definition.metadata.deletionTimestamp === undefined) return [];
    const message = "create not allowed while custom resource definition is terminating";
    throw new TriremeError("MethodNotAllowed", message);
  },
};

/** Warns about unknown fields in CRD schemas, which would otherwise be silently ignored. */
export const schemaFields: AdmissionPlugin = {
  name: "SchemaFields",
  appliesTo: ({ resource, subresource }) => resource === CUSTOMRESOURCEDEFINITIONS && subresource === undefined,
  validate({ object }) {
    const { versions } = (object as typeof object & CustomResourceDefinition).spec;
    return versions.flatMap(({ schema }, i) =>
      unknownSchemaFields(schema?.openAPIV3Schema ?? {}, `spec.versions[${i}].schema.openAPIV3Schema`).map(
        (path) => `unknown field "${path}"`,
      ),
    );
  },
};
