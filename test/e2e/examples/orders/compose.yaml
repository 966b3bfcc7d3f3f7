name: orders

x-app: &app
  image: trireme.local/orders:${TAG}
  secrets: [password]

x-migrated: &migrated
  migrate: { condition: service_completed_successfully }

services:
  web:
    <<: *app
    command: web
    restart: unless-stopped
    ports: ["${PORT}:8000"]
    environment:
      KEY: ${KEY}
      STATUS: ${STATUS:-200}
    volumes: [uploads:/uploads]
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8000/healthz"]
    deploy:
      update_config: { order: start-first }
    depends_on: *migrated

  worker:
    <<: *app
    command: ${WORKER:-worker}
    restart: unless-stopped
    depends_on: *migrated

  migrate:
    <<: *app
    command: migrate
    depends_on:
      db: { condition: service_healthy }

  db:
    image: trireme.local/postgres:15
    restart: unless-stopped
    environment:
      PGDATA: /var/lib/postgresql/data/cluster
    secrets: [password]
    volumes: [data:/var/lib/postgresql/data]
    tmpfs: [/run/postgresql]
    healthcheck:
      test: [CMD, /usr/lib/postgresql/15/bin/psql, -h, /run/postgresql, -U, postgres, -c, "", blog]

volumes:
  data:
  uploads:

secrets:
  password:
    file: ../../../../deploy/examples/blog/postgres/password.txt
