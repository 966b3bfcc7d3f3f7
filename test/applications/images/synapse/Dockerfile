FROM debian:sid
# A mirror's index of sid expires within a week. Its signature is still checked.
RUN apt-get -o Acquire::Check-Valid-Until=false update && apt-get install -y matrix-synapse python3-psycopg2 gosu curl
COPY start.sh /
COPY log.config /conf/
ARG TAG
RUN echo "$TAG" >/VERSION
EXPOSE 8008 8009 8448
ENTRYPOINT ["/start.sh"]
