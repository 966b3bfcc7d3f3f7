import { type Resource, define } from "../../schema/resource.ts";
import { ClusterRole, ClusterRoleBinding, Role, RoleBinding } from "./schema.ts";

export const ROLES = define<Role>(Role, "roles");
export const ROLEBINDINGS = define<RoleBinding>(RoleBinding, "rolebindings");
export const CLUSTERROLES = define<ClusterRole>(ClusterRole, "clusterroles", { namespaced: false });
export const CLUSTERROLEBINDINGS = define<ClusterRoleBinding>(ClusterRoleBinding, "clusterrolebindings", {
  namespaced: false,
});

export const RBAC_RESOURCES: readonly Resource[] = [ROLES, ROLEBINDINGS, CLUSTERROLES, CLUSTERROLEBINDINGS];
