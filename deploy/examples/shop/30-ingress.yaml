# Two host names with TLS. Browsers resolve *.localhost to this machine.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  annotations:
    # Orders the certificate if the cluster has an ACME issuer. Until then the proxy's own certificate is in use.
    kubernetes.io/tls-acme: "true"
spec:
  tls:
    - hosts: [shop.localhost, staff.shop.localhost]
      secretName: shop-tls
  rules:
    - host: shop.localhost
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: store
                port:
                  name: http
    - host: staff.shop.localhost
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: staff
                port:
                  name: http
