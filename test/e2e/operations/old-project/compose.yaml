# The servers append an ID of their process to a file until they are killed, so two writers would alternate in it.
x-service: &service
  image: trireme.local/hello:1
  user: "0:0"
  stop_grace_period: 2s
  entrypoint: [sh, -c, "read id </proc/sys/kernel/random/uuid; while sleep 0.2; do echo $$id >>/data/writers; done"]

services:
  db:
    <<: *service
    # Declares the VOLUME /data.
    image: trireme.local/with-volume:1
  app:
    <<: *service
    volumes: [named:/data, ./data:/bound]
  migrate:
    <<: *service
    entrypoint: [sh, -c, "echo migrated >>/data/runs"]
    restart: "no"
    volumes: [named:/data]

volumes:
  named:
