/**
 * Annotation of a Deployment. If it is "true", a rollout that exceeds `progressDeadlineSeconds` is rolled back to the
 * last template that was completely available.
 */
export const AUTO_ROLLBACK = "trireme.dev/auto-rollback";
