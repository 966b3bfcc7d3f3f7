FROM debian:trixie
RUN groupadd -r -g 999 redmine && useradd -r -m -u 999 -g redmine redmine \
  && apt-get update && apt-get install -y dbconfig-no-thanks redmine redmine-mysql puma
WORKDIR /usr/src/redmine
ENV RAILS_ENV=production RAILS_LOG_TO_STDOUT=true HOME=/home/redmine LANG=C.UTF-8 BUNDLE_WITHOUT=development:test
# Undoes Debian's support for several instances.
RUN rm /usr/share/redmine/instances /usr/share/redmine/config/database.yml && cp -rL /usr/share/redmine/. . \
  && sed -i "s/ || 'default'//" lib/redmine/multi_tenancy.rb \
  && sed -i "s,/usr/share/redmine,$PWD,; /gem 'puma'/d" Gemfile && echo "gem 'puma'" >Gemfile.local \
  && mkdir -p files log plugins public/assets tmp/pids && chown -R redmine: .
COPY docker-entrypoint.sh /
ARG TAG
ENV REDMINE_VERSION=$TAG
VOLUME /usr/src/redmine/files
EXPOSE 3000
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["rails", "server", "-b", "0.0.0.0"]
