import { ownValue } from "@trireme/base";
import { type AppArmorProfile, type Container, type Pod, invalidObject } from "@trireme/api";
import { type AdmissionPlugin, isCore } from "../plugin.ts";

/** Prefix of the deprecated AppArmor profile annotations. */
const PREFIX = "container.apparmor.security.beta.kubernetes.io/";

/** Copies AppArmor annotations into the `appArmorProfile` fields, which agents read and which are immutable. */
export const appArmorAnnotations: AdmissionPlugin = {
  name: "AppArmorAnnotations",
  appliesTo: ({ resource, object, old }) =>
    isCore(resource, "pods") &&
    old === undefined &&
    Object.keys(object.metadata.annotations ?? {}).some((key) => key.startsWith(PREFIX)),
  mutate({ resource, object }) {
    const pod = object as Pod;
    const annotations = pod.metadata.annotations!;
    const withProfile = <T extends Container>(container: T): T => {
      const key = PREFIX + container.name;
      const text = ownValue(annotations, key) ?? "";
      if (text === "" || container.securityContext?.appArmorProfile !== undefined) return container;
      const appArmorProfile = profileOf(text);
      if (appArmorProfile !== undefined) {
        return { ...container, securityContext: { ...container.securityContext, appArmorProfile } };
      }
      const message = `Invalid value: ${JSON.stringify(text)}: invalid AppArmor profile name`;
      const field = `metadata.annotations[${key}]`;
      throw invalidObject(resource, pod.metadata.name, [{ field, reason: "FieldValueInvalid", message }]);
    };
    const spec = { ...pod.spec, containers: pod.spec.containers.map(withProfile) };
    if (spec.initContainers !== undefined) spec.initContainers = spec.initContainers.map(withProfile);
    return { ...pod, spec };
  },
};

function profileOf(text: string): AppArmorProfile | undefined {
  if (text === "runtime/default") return { type: "RuntimeDefault" };
  if (text === "unconfined") return { type: "Unconfined" };
  const name = text.startsWith("localhost/") ? text.slice("localhost/".length) : "";
  return name === "" ? undefined : { type: "Localhost", localhostProfile: name };
}
