services:
  wordpress:
    image: wordpress:6.8
    restart: always
    ports:
      - 8080:80
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: blog
      WORDPRESS_DB_USER: blog
      WORDPRESS_DB_PASSWORD: blog-password
    volumes:
      - wordpress:/var/www/html

  db:
    image: mariadb:11.8
    restart: always
    environment:
      MYSQL_RANDOM_ROOT_PASSWORD: "1"
      MYSQL_DATABASE: blog
      MYSQL_USER: blog
      MYSQL_PASSWORD: blog-password
    volumes:
      - db:/var/lib/mysql

volumes:
  wordpress:
  db:
