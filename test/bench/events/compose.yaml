# Compose gives a published port to one container only. The port differs from that of the blog on the cluster.
services:
  frontend:
    ports: !override ["18090:8080"]
    deploy:
      replicas: 1
  # Compose rejects `mem_limit` beside limits that lack the same value.
  backend:
    deploy:
      resources:
        limits: { memory: 160m }
  # From the second start on, Docker's tmpfs would be writable only for root.
  postgres:
    tmpfs: !override ["/run/postgresql:uid=10002", /tmp]
