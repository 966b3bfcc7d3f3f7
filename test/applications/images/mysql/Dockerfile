FROM debian:trixie
RUN groupadd --system --gid 999 mysql \
 && useradd --system --gid 999 --uid 999 --home-dir /var/lib/mysql mysql \
 && install -d -o mysql -g mysql -m 1777 /var/lib/mysql /var/run/mysqld \
 && apt-get update && apt-get install -y gosu
COPY mysql /opt/mysql
RUN ln -s /opt/mysql/bin/mysql* /usr/bin/
COPY my.cnf /etc/
COPY docker-entrypoint.sh /usr/local/bin/
ENV MYSQL_MAJOR=8.4
VOLUME /var/lib/mysql
EXPOSE 3306 33060
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["mysqld"]
