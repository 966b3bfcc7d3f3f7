FROM debian:trixie
RUN apt-get update && apt-get install -y roundcube-core roundcube-sqlite3 dbconfig-no-thanks php-fpm rsync
# Joins Debian's scattered files into the tree of a release. Debian's code looks for that tree in /var/lib/roundcube.
RUN mkdir -p /usr/src/roundcubemail/config /var/www/html \
 && find /usr/share/roundcube /var/lib/roundcube -xtype l -delete \
 && cp -rL /usr/share/roundcube/SQL /var/lib/roundcube/index.php /var/lib/roundcube/plugins \
      /var/lib/roundcube/program /var/lib/roundcube/skins /usr/src/roundcubemail/ \
 && cp -L /etc/roundcube/defaults.inc.php /etc/roundcube/mimetypes.php /usr/src/roundcubemail/config/ \
 && rm -r /var/lib/roundcube \
 && ln -s /var/www/html /var/lib/roundcube \
 && ln -s /usr/sbin/php-fpm8.4 /usr/local/sbin/php-fpm
COPY zz-docker.conf /etc/php/8.4/fpm/pool.d/
COPY docker-entrypoint.sh /
ARG TAG
RUN echo "$TAG" >/usr/src/roundcubemail/VERSION
WORKDIR /var/www/html
VOLUME /var/www/html /var/roundcube/config /var/roundcube/db /tmp/roundcube-temp
EXPOSE 9000
STOPSIGNAL SIGQUIT
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["php-fpm"]
