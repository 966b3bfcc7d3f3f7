# A first application: ./tri up -f deploy/examples/demo/compose.yaml
# Its image is part of every local cluster. It responds with the name of its container.
services:
  web:
    image: trireme.local/hello:${TAG:-1}
    restart: unless-stopped
    ports:
      - "8080:8080"
    deploy:
      replicas: 2
    depends_on:
      api:
        condition: service_healthy
    healthcheck: &healthcheck
      test: [CMD, wget, -qO-, "http://127.0.0.1:8080/readyz"]
      interval: 10s

  api:
    image: trireme.local/hello:1
    restart: unless-stopped
    healthcheck: *healthcheck
