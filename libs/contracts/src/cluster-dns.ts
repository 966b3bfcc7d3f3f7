/** The cluster DNS Service, named as in Kubernetes. The DNS server runs on every node. */
export const DNS_NAMESPACE = "kube-system";
export const DNS_SERVICE = "kube-dns";
export const DNS_SLICE = "kube-dns-nodes";
