FROM php:8.4-apache
RUN apt-get update && apt-get install -y wordpress wordpress-theme-twentytwentyfive
RUN cp -rL /usr/share/wordpress /usr/src/ && cd /usr/src/wordpress \
  && rm -rf .htaccess wp-config.php wp-content/languages && chown -R www-data: .
COPY wp-config-docker.php /usr/src/wordpress/
COPY docker-entrypoint.sh /usr/local/bin/
ARG TAG
ENV WORDPRESS_VERSION=$TAG
VOLUME /var/www/html
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["apache2-foreground"]
