import { expect, it } from "vitest";
import { keyOfField } from "./file-terms.ts";

it.each([
  ["spec.template.spec.containers[10].env[2].value", "environment"],
  ["spec.template.spec.containers[0].image", "image"],
  ["spec.template.spec.dnsConfig.searches", "dns"],
  ["spec.template.metadata.annotations.a", "labels"],
  ["spec.jobTemplate.spec.template.spec.containers[0].args", "command"],
  ["spec.replicas", "replicas"],
  ["spec.ports[0]", "ports"],
  ["metadata.annotations.a", "annotations"],
  ["status.spec.template.env", "status"],
])("the field %s is set by the key %s", (path, key) => expect(keyOfField(path)).toBe(key));
