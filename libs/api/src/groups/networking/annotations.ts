/** Annotation that marks an IngressClass as the default. */
export const IS_DEFAULT_INGRESS_CLASS = "ingressclass.kubernetes.io/is-default-class";
/** Legacy annotation that selects an Ingress's class. Superseded by `spec.ingressClassName`. */
export const INGRESS_CLASS_ANNOTATION = "kubernetes.io/ingress.class";
