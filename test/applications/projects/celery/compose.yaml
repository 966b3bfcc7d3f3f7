x-django: &django
  image: example/notes:1.0
  environment:
    SECRET_KEY: ${SECRET_KEY}
    ALLOWED_HOSTS: site.example
    POSTGRES_HOST: db
    POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    CELERY_BROKER_URL: amqp://notes:${RABBITMQ_PASSWORD}@rabbitmq:5672//
  depends_on:
    migrate:
      condition: service_completed_successfully
    rabbitmq:
      condition: service_started

services:
  web:
    <<: *django
    restart: unless-stopped
    ports:
      - 8000:8000

  worker:
    <<: *django
    restart: unless-stopped
    command: celery --app notes.tasks worker --concurrency 2 --loglevel INFO
    # Added for Trireme. A release watches a worker for 6 s, and a busy machine needs longer to load Django.
    deploy: { update_config: { monitor: 40s } }

  migrate:
    <<: *django
    command: django-admin migrate --no-input
    depends_on:
      db:
        condition: service_healthy

  rabbitmq:
    image: rabbitmq:4.0
    restart: unless-stopped
    hostname: notes-rabbit
    environment:
      RABBITMQ_DEFAULT_USER: notes
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_PASSWORD}
    volumes:
      - rabbitmq_data:/var/lib/rabbitmq

  db:
    image: postgres:17
    restart: unless-stopped
    shm_size: 128mb
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    volumes:
      - postgres_data:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready --host localhost --username postgres
      interval: 10s
      start_period: 1m

volumes:
  rabbitmq_data:
  postgres_data:
