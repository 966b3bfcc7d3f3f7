import { MEMBER_KINDS, PROJECTS, type PolicyRule } from "@trireme/api";
import { IMAGES_RESOURCE } from "@trireme/contracts";
import { ruleFor } from "./rbac/rules.ts";

/** All permissions of a project's user, in its namespace. The author of a release must hold them too. */
export const PROJECT_RULES: readonly PolicyRule[] = [
  ...MEMBER_KINDS.map(({ group, resource }) => ruleFor("create delete get list patch update", group, resource)),
  ruleFor("delete get list", "", "pods"),
  ruleFor("get", "", "pods/log", "pods/proxy"),
  ruleFor("get list", "apps", "controllerrevisions", "replicasets"),
  ruleFor("delete list", IMAGES_RESOURCE.group, IMAGES_RESOURCE.resource),
  // An automatic rollback replaces the spec.
  ruleFor("get patch", PROJECTS.group, PROJECTS.resource),
];
