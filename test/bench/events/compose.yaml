# Compose gives a published port to one container only. The port differs from that of the blog on the cluster.
services:
  frontend:
    ports: !override ["18090:8080"]
    deploy:
      replicas: 1
