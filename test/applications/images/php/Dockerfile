FROM debian:trixie
RUN apt-get update \
  && apt-get install -y apache2 libapache2-mod-php php-curl php-gd php-intl php-mbstring php-mysql php-xml php-apcu \
  && a2enmod rewrite && sed -i 's/AllowOverride None/AllowOverride All/' /etc/apache2/apache2.conf \
  && ln -sf /dev/stderr /var/log/apache2/error.log && ln -sf /dev/stdout /var/log/apache2/access.log \
  && rm /var/www/html/index.html && install -d -o www-data -g www-data -m 1777 /var/www/html
COPY apache2-foreground /usr/local/bin/
WORKDIR /var/www/html
STOPSIGNAL SIGWINCH
EXPOSE 80
CMD ["apache2-foreground"]
