FROM debian:trixie
RUN groupadd --system --gid 999 rabbitmq \
 && useradd --system --gid 999 --uid 999 --home-dir /var/lib/rabbitmq rabbitmq \
 && apt-get update && apt-get install -y rabbitmq-server gosu
# Debian's package creates a cookie, which the server must create at its first start instead.
RUN rm -rf /var/lib/rabbitmq \
 && install -d -o rabbitmq -g rabbitmq -m 1777 /var/lib/rabbitmq /etc/rabbitmq/conf.d \
 && printf '%s\n' 'loopback_users.guest = false' 'log.console = true' >/etc/rabbitmq/conf.d/10-defaults.conf
COPY docker-entrypoint.sh /usr/local/bin/
ENV PATH=/usr/lib/rabbitmq/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    HOME=/var/lib/rabbitmq LANG=C.UTF-8
VOLUME /var/lib/rabbitmq
EXPOSE 4369 5671 5672 15691 15692 25672
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["rabbitmq-server"]
