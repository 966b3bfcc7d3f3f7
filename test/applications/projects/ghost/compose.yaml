services:
  ghost:
    image: ghost:6.65
    restart: always
    ports:
      - 8080:2368
    environment:
      url: http://site.example:8080
      database__client: mysql
      database__connection__host: db
      database__connection__database: ghost
      database__connection__user: root
      database__connection__password: ghost-database
      # Otherwise each login needs a code from a mail.
      security__staffDeviceVerification: "false"
    volumes:
      - ghost:/var/lib/ghost/content

  db:
    image: mysql:8.4
    restart: always
    environment:
      MYSQL_ROOT_PASSWORD: ghost-database
    volumes:
      - db:/var/lib/mysql

volumes:
  ghost:
  db:
