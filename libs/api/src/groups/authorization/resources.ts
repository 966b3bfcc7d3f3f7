import { define } from "../../schema/resource.ts";
import {
  LocalSubjectAccessReview,
  SelfSubjectAccessReview,
  SelfSubjectRulesReview,
  SubjectAccessReview,
} from "./schema.ts";

export const SELFSUBJECTACCESSREVIEWS = define(SelfSubjectAccessReview, "selfsubjectaccessreviews", {
  namespaced: false,
  verbs: ["create"],
});
export const SUBJECTACCESSREVIEWS = define(SubjectAccessReview, "subjectaccessreviews", {
  namespaced: false,
  verbs: ["create"],
});
export const LOCALSUBJECTACCESSREVIEWS = define(LocalSubjectAccessReview, "localsubjectaccessreviews", {
  verbs: ["create"],
});
export const SELFSUBJECTRULESREVIEWS = define(SelfSubjectRulesReview, "selfsubjectrulesreviews", {
  namespaced: false,
  verbs: ["create"],
});
