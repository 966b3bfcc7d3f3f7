FROM debian:trixie
# The JIT compiler would double the size of the image.
RUN groupadd --system --gid 999 postgres \
 && useradd --system --gid 999 --uid 999 --home-dir /var/lib/postgresql --shell /bin/bash postgres \
 && printf 'path-exclude=/usr/lib/*/%s*\n' libLLVM libz3 bitcode llvmjit >/etc/dpkg/dpkg.cfg.d/no-jit \
 && mkdir /etc/postgresql-common /docker-entrypoint-initdb.d \
 && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf \
 && echo 'en_US.UTF-8 UTF-8' >/etc/locale.gen \
 && apt-get update \
 && apt-get install -y -o Dpkg::Options::=--force-confold postgresql-17 gosu libnss-wrapper locales \
 && install -d -o postgres -g postgres -m 1777 /var/lib/postgresql /var/lib/postgresql/data \
 && install -d -o postgres -g postgres -m 3777 /var/run/postgresql \
 && echo "listen_addresses = '*'" >>/usr/share/postgresql/17/postgresql.conf.sample
COPY docker-entrypoint.sh /usr/local/bin/
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/17/bin \
    LANG=en_US.utf8 PG_MAJOR=17 PGDATA=/var/lib/postgresql/data
VOLUME /var/lib/postgresql/data
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
