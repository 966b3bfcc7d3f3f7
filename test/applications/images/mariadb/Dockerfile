FROM debian:trixie
RUN groupadd -r -g 999 mysql && useradd -r -u 999 -g mysql -d /var/lib/mysql mysql \
  && apt-get update && apt-get install -y mariadb-server \
  && rm -rf /var/lib/mysql /etc/mysql/debian.cnf \
  && install -d -o mysql -g mysql /var/lib/mysql && install -d -o mysql -g mysql -m 1777 /run/mysqld \
  && sed -i -E '/^(bind-address|user)/d' /etc/mysql/mariadb.conf.d/50-server.cnf \
  && printf '[mariadbd]\nhost-cache-size=0\nskip-name-resolve\n' >/etc/mysql/mariadb.conf.d/05-skipcache.cnf
COPY docker-entrypoint.sh /usr/local/bin/
ARG TAG
ENV LANG=C.UTF-8 MARIADB_VERSION=$TAG
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["mariadbd"]
