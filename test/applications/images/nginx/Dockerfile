FROM debian:trixie
RUN useradd --system --uid 101 --user-group nginx && apt-get update && apt-get install -y nginx gettext-base
COPY nginx.conf /etc/nginx/
COPY docker-entrypoint.sh /
RUN rm -r /var/www && ln -sf /dev/stdout /var/log/nginx/access.log && ln -sf /dev/stderr /var/log/nginx/error.log
EXPOSE 80
STOPSIGNAL SIGQUIT
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["nginx", "-g", "daemon off;"]
