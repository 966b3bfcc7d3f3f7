import {
  type DeviceResourceClaim,
  type KubeObject,
  NAMESPACES,
  type Resource,
  type ResourceClaimTemplate,
  invalidObject,
} from "@trireme/api";
import type { AdmissionPlugin } from "../plugin.ts";

const LABEL = "resource.kubernetes.io/admin-access";

/** Allows `adminAccess`, which reaches devices that other claims use, only in namespaces with a label. */
export const deviceAdminAccess: AdmissionPlugin = {
  name: "DeviceAdminAccess",
  appliesTo: ({ resource }) => resource.group === "resource.k8s.io" && resource.namespaced,
  validate({ resource, object, old, cluster }) {
    const before = old === undefined ? [] : adminAccessPaths(resource, old);
    const field = adminAccessPaths(resource, object).find((path) => !before.includes(path));
    if (field === undefined) return [];
    const { name, namespace = "" } = object.metadata;
    if (cluster.get(NAMESPACES as Resource, undefined, namespace)?.metadata.labels?.[LABEL] === "true") return [];
    const message = `Forbidden: admin access to devices requires the \`${LABEL}: true\` label on the containing namespace`;
    throw invalidObject(resource, name, [{ field, reason: "FieldValueForbidden", message }]);
  },
};

function adminAccessPaths({ kind }: Resource, object: KubeObject): string[] {
  const isTemplate = kind === "ResourceClaimTemplate";
  const { spec, status } = (isTemplate ? (object as ResourceClaimTemplate).spec : object) as DeviceResourceClaim;
  const requests = (spec.devices?.requests ?? []).flatMap(({ exactly }, index) =>
    exactly?.adminAccess ? [`${isTemplate ? "spec.spec" : "spec"}.devices.requests[${index}].adminAccess`] : [],
  );
  const results = (status?.allocation?.devices?.results ?? []).flatMap(({ adminAccess }, index) =>
    adminAccess ? [`status.allocation.devices.results[${index}].adminAccess`] : [],
  );
  return [...requests, ...results];
}
