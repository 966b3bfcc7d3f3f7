services:
  roundcubemail:
    image: roundcube/roundcubemail:1.6.x-fpm
    container_name: roundcubemail
    restart: unless-stopped
    volumes:
      - ./www:/var/www/html
      - ./db/sqlite:/var/roundcube/db
    environment:
      - ROUNDCUBEMAIL_DB_TYPE=sqlite
      - ROUNDCUBEMAIL_DEFAULT_HOST=mail.site.example
      - ROUNDCUBEMAIL_SMTP_SERVER=mail.site.example

  nginx:
    image: nginx:1.26
    container_name: roundcubenginx
    restart: unless-stopped
    ports:
      - 80:80
    depends_on:
      - roundcubemail
    links:
      - roundcubemail
    volumes:
      - ./www:/var/www/html
      - ./nginx/templates:/etc/nginx/templates
    environment:
      - NGINX_HOST=site.example
      - NGINX_PHP_CGI=roundcubemail:9000

  mailserver:
    image: mailserver/docker-mailserver:15
    container_name: mailserver
    hostname: mail.site.example
    restart: always
    stop_grace_period: 1m
    ports:
      - "25:25"
      - "143:143"
      - "465:465"
      - "587:587"
      - "993:993"
    volumes:
      - ./docker-data/dms/config/:/tmp/docker-mailserver/
      - ./docker-data/dms/mail-data/:/var/mail/
      - ./docker-data/dms/mail-logs/:/var/log/mail/
      - ./docker-data/dms/mail-state/:/var/mail-state/
      - /etc/localtime:/etc/localtime:ro
    healthcheck:
      test: ss --tcp --listening | grep -q :smtp
      timeout: 3s
      retries: 0
