import { define } from "../../schema/resource.ts";
import { SelfSubjectReview, TokenReview } from "./schema.ts";

export const SELFSUBJECTREVIEWS = define(SelfSubjectReview, "selfsubjectreviews", {
  namespaced: false,
  verbs: ["create"],
});
export const TOKENREVIEWS = define(TokenReview, "tokenreviews", { namespaced: false, verbs: ["create"] });
