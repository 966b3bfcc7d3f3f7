FROM php:8.4-apache
# Undoes Debian's layout, whose links lead to /var/lib.
RUN apt-get update && apt-get install -y mediawiki && a2disconf mediawiki \
  && mv /usr/share/mediawiki/* . && rm -rf LocalSettings.php config extensions images \
  && rm -rf includes/PlatformSettings.php mw-config/overrides/* \
  && mv extensions-core extensions && mv /var/lib/mediawiki/images . && mkdir cache \
  && chown -R www-data: cache extensions images skins
ARG TAG
ENV MEDIAWIKI_VERSION=$TAG
