# The machine of a local cluster with the driver docker. `tri up` builds it; see services/cli/src/lab/docker/image.ts.
# BASE is Debian 12 or newer with Node 26.
ARG BASE
FROM ${BASE}
ARG PACKAGES
RUN missing=$(for name in $PACKAGES; do dpkg -s "$name" 2>/dev/null | grep -q 'ok installed' || echo "$name"; done) && \
  if [ -n "$missing" ]; then \
    apt-get update -q && \
    DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends $missing && \
    rm -rf /var/lib/apt/lists/*; \
  fi
COPY root/ /
RUN node /opt/trireme/.build/build-images.mjs /opt/trireme/.build/images
ENTRYPOINT ["tini", "--", "sleep", "infinity"]
