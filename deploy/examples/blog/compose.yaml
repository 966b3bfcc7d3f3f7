# ./tri up -f deploy/examples/blog/compose.yaml --run-images-ts
name: blog

x-defaults: &defaults
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 160m
  # Copies of nginx.conf and the password are part of a revision, and tie no pod to this machine.
  x-trireme:
    copy_files: true

x-environment: &environment
  PORT: "8080"
  DATABASE_HOST: postgres
  DATABASE_PORT: "5432"
  DATABASE_NAME: blog
  DATABASE_USER: blog
  DATABASE_PASSWORD_FILE: /run/secrets/password
  REDIS_URL: redis://redis:6379

x-healthcheck: &healthcheck
  test: [CMD, wget, -qO-, "http://127.0.0.1:8080/livez"]
  interval: 10s
  start_period: 1m

services:
  frontend:
    <<: *defaults
    image: trireme.local/blog-frontend:1
    ports:
      - "8090:8080"
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
    tmpfs: /tmp
    deploy:
      replicas: 2
    healthcheck: *healthcheck
    depends_on: [backend, mail]

  backend:
    <<: *defaults
    image: trireme.local/blog-backend:${BACKEND_VERSION:-1}
    user: "10001:10001"
    environment:
      <<: *environment
      UPLOADS: /uploads
    secrets: [password]
    volumes:
      - uploads:/uploads
    expose: [8080]
    deploy:
      resources:
        reservations: { cpus: "0.05" }
        limits: { cpus: "0.5" }
      update_config:
        order: start-first
    healthcheck: *healthcheck
    depends_on: &migrated
      migrate:
        condition: service_completed_successfully
      redis:
        condition: service_healthy
    x-trireme:
      copy_files: true
      autoscale: { min: 2, max: 4, cpu: 80 }

  migrate:
    <<: *defaults
    image: trireme.local/blog-backend:${BACKEND_VERSION:-1}
    command: migrate
    restart: "no"
    environment: *environment
    secrets: [password]
    depends_on:
      postgres:
        condition: service_healthy

  worker:
    <<: *defaults
    image: trireme.local/blog-worker:1
    environment:
      <<: *environment
      SMTP_HOST: mail
      SMTP_PORT: "2525"
      MAIL_FROM: blog@blog.example
      MAIL_TO: readers@blog.example
    secrets: [password]
    stop_grace_period: 20s
    healthcheck: *healthcheck
    depends_on: *migrated

  postgres:
    <<: *defaults
    image: trireme.local/blog-postgres:1
    user: "10002:10002"
    secrets: [password]
    volumes:
      - data:/var/lib/postgresql/data
    tmpfs: [/run/postgresql, /tmp]
    mem_limit: 256m
    stop_grace_period: 20s
    healthcheck:
      <<: *healthcheck
      test: [CMD, /usr/lib/postgresql/15/bin/pg_isready, --host=/run/postgresql]
    x-trireme:
      copy_files: true
      # Optional: each backup also contains a dump, which a newer PostgreSQL can read.
      backup:
        before: >-
          /usr/lib/postgresql/15/bin/pg_dump -h /run/postgresql -U postgres --clean --if-exists
          -f /var/lib/postgresql/data/dump.sql blog
        after: rm /var/lib/postgresql/data/dump.sql
        # `tri backup verify` runs this in a copy that has started from the backups.
        check: /usr/lib/postgresql/15/bin/psql -h /run/postgresql -U postgres -c 'select count(*) from articles' blog

  # Redis only wakes the worker, so it needs no volume.
  redis:
    <<: *defaults
    image: trireme.local/blog-redis:1
    command: --save "" --protected-mode no --maxmemory 32mb
    healthcheck:
      <<: *healthcheck
      test: [CMD, redis-cli, ping]

  mail:
    <<: *defaults
    image: trireme.local/blog-mail:1
    environment:
      PORT: "8080"
      SMTP_PORT: "2525"
    expose: [2525, 8080]
    healthcheck: *healthcheck

volumes:
  data:
  uploads:
    # Optional: a class with ReadWriteMany, if the default class lacks it. The backends then run on several machines.
    x-trireme:
      storage_class: ${UPLOADS_CLASS:-}

secrets:
  password:
    file: ./postgres/password.txt
