services:
  server:
    image: gitea/gitea:1.25.4
    container_name: gitea
    restart: always
    depends_on:
      - db
    networks:
      - gitea
    ports:
      - "3000:3000"
      - "222:22"
    environment:
      - USER_UID=1000
      - USER_GID=1000
      - GITEA__database__DB_TYPE=postgres
      - GITEA__database__HOST=db:5432
      - GITEA__database__NAME=gitea
      - GITEA__database__USER=gitea
      - GITEA__database__PASSWD=gitea-password
    volumes:
      - ./gitea:/data
      - /etc/timezone:/etc/timezone:ro
      - /etc/localtime:/etc/localtime:ro

  db:
    image: postgres:17
    restart: always
    networks:
      - gitea
    environment:
      - POSTGRES_DB=gitea
      - POSTGRES_USER=gitea
      - POSTGRES_PASSWORD=gitea-password
    volumes:
      - ./postgres:/var/lib/postgresql/data

networks:
  gitea:
    external: false
