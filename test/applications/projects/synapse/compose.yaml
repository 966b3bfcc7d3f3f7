version: "3"

services:
  synapse:
    image: matrixdotorg/synapse:latest
    restart: unless-stopped
    environment:
      - SYNAPSE_CONFIG_PATH=/data/homeserver.yaml
    volumes:
      - ./files:/data
    depends_on:
      - db
    ports:
      - 8008:8008/tcp
    healthcheck:
      test: curl -fsS http://localhost:8008/health
      start_period: 5s
      interval: 15s
      timeout: 5s

  db:
    image: postgres:17
    environment:
      - POSTGRES_USER=synapse
      - POSTGRES_PASSWORD=synapse-database
      - POSTGRES_INITDB_ARGS=--encoding=UTF-8 --lc-collate=C --lc-ctype=C
    volumes:
      - schemas:/var/lib/postgresql/data

volumes:
  schemas:
