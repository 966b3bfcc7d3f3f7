services:
  redmine:
    image: redmine:6.0
    restart: always
    ports:
      - 8080:3000
    environment:
      REDMINE_DB_MYSQL: db
      REDMINE_DB_PASSWORD: root-password
      REDMINE_SECRET_KEY_BASE: key-of-the-sessions

  db:
    image: mariadb:11.8
    restart: always
    environment:
      MYSQL_DATABASE: redmine
      MYSQL_ROOT_PASSWORD: root-password
