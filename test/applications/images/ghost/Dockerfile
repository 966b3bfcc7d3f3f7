FROM debian:trixie
RUN useradd --uid 1000 --create-home node && apt-get update && apt-get install -y gosu libatomic1
COPY node /usr/local/bin/
ADD ghost.tar /var/lib/ghost/current/
WORKDIR /var/lib/ghost
# The themes in the volume are links into the image.
RUN mkdir -p content.orig/themes \
 && (cd content.orig && mkdir apps data files images logs media public settings) \
 && ln -s /var/lib/ghost/current/content/themes/* content.orig/themes/ \
 && install -d -o node -g node -m 1777 content
COPY config.production.json ./
COPY docker-entrypoint.sh /usr/local/bin/
ENV NODE_ENV=production GHOST_INSTALL=/var/lib/ghost GHOST_CONTENT=/var/lib/ghost/content
VOLUME /var/lib/ghost/content
EXPOSE 2368
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["node", "current/index.js"]
